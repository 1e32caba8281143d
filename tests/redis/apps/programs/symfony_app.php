<?php
// Symfony's Messenger and Cache on phpredis. ../doc.go describes the roles.

declare(strict_types=1);

require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';
require __DIR__ . '/support.php';

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransportFactory;
use Symfony\Component\Messenger\Envelope;

final class FlakyMessage
{
    public function __construct(public string $name, public int $failures = 0)
    {
    }
}

final class Services implements Psr\Container\ContainerInterface
{
    use Symfony\Contracts\Service\ServiceLocatorTrait;
}

function transport(string $stream, array $options = []): RedisTransport
{
    $options += ['consumer' => 'consumer-' . getmypid(), 'delete_after_ack' => true];
    $serializer = new Messenger\Transport\Serialization\PhpSerializer();
    return (new RedisTransportFactory())->createTransport(getenv('REDIS_URL') . "/$stream", $options, $serializer);
}

function work(Redis $redis): void
{
    $handler = function (FlakyMessage $message) use ($redis): void {
        $attempt = $redis->hIncrBy('attempts', $message->name, 1);
        if ($attempt <= $message->failures) {
            throw new RuntimeException('planned failure');
        }
        $redis->hSet('outcomes', $message->name, "attempt $attempt");
    };
    $handlers = new Messenger\Handler\HandlersLocator([FlakyMessage::class => [$handler]]);
    $bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);

    $provide = fn (object $service) => new Services(['async' => fn () => $service]);
    $transport = transport('messages');
    $retries = new Messenger\Retry\MultiplierRetryStrategy(maxRetries: 2, delayMilliseconds: 100);
    $events = new EventDispatcher();
    $events->addSubscriber(new Messenger\EventListener\SendFailedMessageForRetryListener($provide($transport), $provide($retries)));
    $events->addSubscriber(new Messenger\EventListener\SendFailedMessageToFailureTransportListener($provide(transport('failed'))));
    (new Messenger\Worker(['async' => $transport], $bus, $events))->run(['sleep' => 100_000]);
}

function receive(RedisTransport $transport, string $name): Envelope
{
    [$envelope] = waitUntil("message $name is received", fn () => $transport->get());
    expect($envelope->getMessage()->name, $name);
    return $envelope;
}

function check(Redis $redis): void
{
    $outcomeOf = fn (string $name) => waitUntil("message $name is handled", fn () => $redis->hGet('outcomes', $name));
    $transport = transport('messages');
    $names = array_map('strval', range(1, 50));
    foreach ($names as $name) {
        $transport->send(new Envelope(new FlakyMessage($name)));
    }
    $transport->send(new Envelope(new FlakyMessage('delayed'), [new Messenger\Stamp\DelayStamp(500)]));
    $transport->send(new Envelope(new FlakyMessage('retried', 2)));
    $transport->send(new Envelope(new FlakyMessage('failed', 3)));
    foreach ([...$names, 'delayed'] as $name) {
        expect($outcomeOf($name), 'attempt 1');
    }
    expect($outcomeOf('retried'), 'attempt 3');
    $failed = transport('failed');
    $failed->reject(receive($failed, 'failed'));
    waitUntil('all messages are acknowledged', fn () => $redis->xLen('messages') === 0);
    expect($redis->xPending('messages', 'symfony')[0], 0);

    // A message that is not acknowledged returns to its consumer after a restart, or is claimed by another.
    transport('idle')->send(new Envelope(new FlakyMessage('abandoned')));
    receive(transport('idle'), 'abandoned');
    receive(transport('idle'), 'abandoned');
    $other = transport('idle', ['consumer' => 'other', 'redeliver_timeout' => 1, 'claim_interval' => 100]);
    $other->ack(receive($other, 'abandoned'));
    expect($other->get(), []);
}

function invalidateTags(Redis $redis): void
{
    $cache = new RedisTagAwareAdapter($redis);
    $batches = array_chunk(array_map(fn ($n) => "item$n", range(1, 20_000)), 500);
    $countHits = fn () => array_sum(array_map(
        fn ($keys) => count(array_filter(iterator_to_array($cache->getItems($keys)), fn ($item) => $item->isHit())),
        $batches,
    ));
    foreach ($batches as $keys) {
        foreach ($cache->getItems($keys) as $item) {
            $cache->saveDeferred($item->set('value')->tag('stale'));
        }
        expect($cache->commit(), true);
    }
    expect($countHits(), 20_000);
    expect([$cache->invalidateTags(['stale']), $redis->getLastError()], [true, null]);
    expect($countHits(), 0);
}

$redis = RedisTagAwareAdapter::createConnection(getenv('REDIS_URL'));
match ($argv[1]) {
    'work' => work($redis),
    'check' => check($redis),
    'invalidateTags' => invalidateTags($redis),
};
