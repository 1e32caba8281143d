"""Both channel layers of Django Channels. ../doc.go describes the roles."""

import asyncio
import os
from typing import Any

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from redis import Redis

from support import URL, expect


async def check(layer_class: Any) -> None:
    sender = layer_class(hosts=[URL])
    layers = [layer_class(hosts=[url]) for url in os.environ["OTHER_REDIS_URLS"].split()]
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("room", channel)
        # The pub/sub layer does not wait until its subscription is confirmed.
        first = asyncio.create_task(layer.receive(channel))
        while not first.done():
            await sender.group_send("room", {"type": "hello"})
            await asyncio.wait([first], timeout=1)
        expect(await first, {"type": "hello"})

    async def receive(layer: Any, channel: str) -> object:
        while (message := await layer.receive(channel))["type"] == "hello":
            pass
        return message["text"]

    for n in range(10):
        await sender.group_send("room", {"type": "chat", "text": n})
    for layer, channel in members:
        expect([await receive(layer, channel) for _ in range(10)], list(range(10)))

    layer, channel = members[0]
    await layer.group_discard("room", channel)
    await sender.group_send("room", {"type": "chat", "text": "to the group"})
    await sender.send(channel, {"type": "chat", "text": "direct"})
    expect([await receive(*member) for member in members], ["direct", "to the group"])

    for layer in [sender, *layers]:
        await layer.flush()
    expect(Redis.from_url(URL).keys(), [])


asyncio.run(check(RedisChannelLayer))
asyncio.run(check(RedisPubSubChannelLayer))
