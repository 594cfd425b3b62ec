"""No setting names this module, so a worker must not import it."""

from django.tasks import task
from shop.models import Order

Order.objects.create(item="imported")


@task
def hidden():
    pass
