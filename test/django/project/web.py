"""A WSGI app that has already used its sidelog connection when gunicorn forks."""

import os

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import JsonResponse
from django.urls import path

settings.ROOT_URLCONF = __name__
application = get_wsgi_application()

from jobs import save  # noqa: E402


def view(request, item):
    return JsonResponse({"pid": os.getpid(), "args": save.get_result(save.enqueue(item).id).args})


urlpatterns = [path("<item>", view)]
save.enqueue("preload")
