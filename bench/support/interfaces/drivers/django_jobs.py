"""The task of the Django cells. Django requires it to be defined in a module."""

from django.tasks import task


@task
def job(value):
    pass
