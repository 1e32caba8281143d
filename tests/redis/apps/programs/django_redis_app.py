"""django-redis on database 1, as in its README. ../doc.go describes the roles."""

import os

from django.conf import settings
from django.core.cache import caches

from support import URL, expect, wait_until

other_url = os.environ["OTHER_REDIS_URLS"].split()[0]
locations = {"default": f"{URL}/1", "remote": f"{other_url}/1", "database0": f"{URL}/0"}
settings.configure(
    CACHES={
        name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": location}
        for name, location in locations.items()
    }
)
cache, remote, database0 = (caches[name] for name in locations)

database0.set("user", "precious")
expect(cache.add("user", {"id": 17}), True)
expect(remote.get("user"), {"id": 17})
expect(cache.persist("user"), True)
expect(remote.ttl("user"), None)
cache.set("brief", 1, timeout=0.2)
wait_until("the entry has expired", lambda: "brief" not in remote)

pages = {f"page:{n}": n for n in range(1500)}
cache.set_many(pages)
expect(remote.get_many(pages), pages)
expect(remote.incr("page:7", 3), 10)
expect(cache.delete_pattern("page:*", itersize=500), len(pages))
expect(remote.keys("*"), ["user"])

with cache.lock("lock"):
    expect(remote.lock("lock").acquire(blocking=False), False)

cache.sadd("odd", 1, 3, 9)
cache.sadd("prime", 2, 3)
expect(remote.sinter("odd", "prime"), {3})

cache.clear()
expect(remote.keys("*"), [])
expect(database0.get("user"), "precious")
