SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
TIME_ZONE = "Europe/Berlin"
FORCE_SCRIPT_NAME = "/shop/"
INSTALLED_APPS = ["shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
