# mypy: ignore-errors
"""The app that provides the outbox's table and the relay command."""

from django.apps import AppConfig


class OutboxConfig(AppConfig):
    name = "sidelog.django.outbox"
    label = "sidelog_outbox"
