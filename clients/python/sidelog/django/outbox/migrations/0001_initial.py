# mypy: ignore-errors
from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            name="Entry",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("result_id", models.CharField(max_length=63, unique=True)),
                ("backend", models.TextField()),
                ("queue", models.TextField()),
                ("call", models.TextField()),
                ("created_at", models.DateTimeField(db_default=Now())),
                ("error", models.TextField(default="")),
            ],
        )
    ]
