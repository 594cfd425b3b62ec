from django.db import models


class Order(models.Model):
    item = models.TextField()


def items():
    return sorted(Order.objects.values_list("item", flat=True))
