<?php
// Laravel's queue on phpredis. ../doc.go describes the roles.

declare(strict_types=1);

require 'Illuminate/autoload.php';
require __DIR__ . '/support.php';

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Queue\ShouldQueue;
use Illuminate\Queue\InteractsWithQueue;
use Illuminate\Queue\WorkerOptions;

final class FlakyJob implements ShouldQueue
{
    use InteractsWithQueue;

    public int $tries = 3;
    public int $backoff = 1;

    public function __construct(private string $name, private int $failures = 0)
    {
    }

    public function handle(): void
    {
        if ($this->attempts() <= $this->failures) {
            throw new RuntimeException('planned failure');
        }
        app('redis')->hset('outcomes', $this->name, "attempt {$this->attempts()}");
    }

    public function failed(Throwable $error): void
    {
        app('redis')->hset('outcomes', $this->name, $error->getMessage());
    }
}

function outcomeOf(string $name): string
{
    return waitUntil("job $name has ended", fn () => app('redis')->hget('outcomes', $name));
}

function check(): void
{
    $queue = app('queue')->connection();
    $queue->later(3600, new FlakyJob('not due'));
    $queue->push(new FlakyJob('single'));
    $queue->bulk([new FlakyJob('first'), new FlakyJob('second')]);
    $queue->later(1, new FlakyJob('scheduled'));
    $queue->push(new FlakyJob('retried', 2));
    $queue->push(new FlakyJob('failed', 3));
    foreach (['single', 'first', 'second', 'scheduled'] as $name) {
        expect(outcomeOf($name), 'attempt 1');
    }
    expect(outcomeOf('retried'), 'attempt 3');
    expect(outcomeOf('failed'), 'planned failure');
    waitUntil('one job is left', fn () => $queue->size() === 1);
    expect(app('redis')->hexists('outcomes', 'not due'), false);

    $id = $queue->pushOn('idle', new FlakyJob('reserved'));
    $queue->pushOn('idle', new FlakyJob('waiting'));
    $queue->laterOn('idle', 3600, new FlakyJob('later'));
    expect($queue->pop('idle')->getJobId(), $id);
    expect($queue->size('idle'), 3);
    expect($queue->clear('idle'), 3);
    expect($queue->size('idle'), 0);
}

// The first pop moves all due jobs to the queue. The later job keeps the schedule from becoming empty.
function deliverDueJobs(): void
{
    $queue = app('queue')->connection();
    $queue->later(86_400, new FlakyJob('not due'));
    $scheduled = array_map(fn ($n) => $queue->later(0, new FlakyJob(str_pad("$n", 200))), range(1, 15_000));
    $delivered = [];
    while ($job = $queue->pop()) {
        $delivered[] = $job->getJobId();
        $job->delete();
    }
    expect(app('redis')->client()->getLastError(), null);
    expect(count($delivered), count($scheduled));
    expect(array_diff($scheduled, $delivered), []);
    expect($queue->size(), 1);
}

$app = new Illuminate\Foundation\Application(__DIR__);
$app->instance('config', new Illuminate\Config\Repository([
    'database' => ['redis' => ['client' => 'phpredis', 'default' => ['url' => getenv('REDIS_URL')]]],
    'logging' => ['default' => 'stderr', 'channels' => ['stderr' => ['driver' => 'errorlog']]],
    'queue' => [
        'default' => 'redis',
        'connections' => ['redis' => ['driver' => 'redis', 'queue' => 'default', 'block_for' => 1]],
    ],
]));
$app->singleton(ExceptionHandler::class, Illuminate\Foundation\Exceptions\Handler::class);
$app->register(Illuminate\Bus\BusServiceProvider::class);
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Queue\QueueServiceProvider::class);

match ($argv[1]) {
    'work' => $app['queue.worker']->daemon('redis', 'default', new WorkerOptions(sleep: 0)),
    'check' => check(),
    'due' => deliverDueJobs(),
};
