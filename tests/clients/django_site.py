"""Serves requests of a Django site whose cache and sessions are in the server: django_site.py node PORT."""

import time

import django
from checks import PORT, check, finish
from django.conf import settings
from django.core.cache import cache
from django.http import HttpRequest, HttpResponse
from django.test import Client
from django.urls import path

VISITS = 300

settings.configure(
    SECRET_KEY="only for this test",
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={
        "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": f"redis://127.0.0.1:{PORT}/1"}
    },
)
django.setup()


def visit(request: HttpRequest) -> HttpResponse:
    request.session["visits"] = request.session.get("visits", 0) + 1
    return HttpResponse(str(request.session["visits"]))


urlpatterns = [path("", visit)]


def main() -> None:
    browser = Client()
    cache.set("count", 0)
    for number in range(1, VISITS + 1):
        check(browser.get("/").content == str(number).encode(), f"the session has visit {number}")
        check(cache.incr("count") == number, f"the counter is at {number}")
        pages = {f"page:{number}:{part}": [number, part] for part in range(8)}
        cache.set_many(pages, timeout=600)
        check(cache.get_many(pages) == pages, f"the pages of visit {number} are cached")
        cache.delete_many(pages)
        check(cache.get_many(pages) == {}, f"the pages of visit {number} are deleted")
        time.sleep(0.005)
    finish()


if __name__ == "__main__":
    main()
