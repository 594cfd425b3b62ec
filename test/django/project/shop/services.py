from shop.models import Order


def charge(order_id):
    return f"paid {Order.objects.get(id=order_id).item}"


def ship(receipt):
    return Order.objects.create(item=f"shipped {receipt}").item
