from django.db import models


class Order(models.Model):
    item = models.TextField()


class Line(models.Model):
    order = models.ForeignKey(Order, models.CASCADE)


def items(database="default"):
    return sorted(Order.objects.using(database).values_list("item", flat=True))
