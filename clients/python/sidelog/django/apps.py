# mypy: ignore-errors
"""The app that provides the worker command."""

from django.apps import AppConfig


class SidelogConfig(AppConfig):
    name = "sidelog.django"
    label = "sidelog"
