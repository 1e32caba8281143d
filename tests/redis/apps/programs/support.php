<?php
// What the PHP programs share.

declare(strict_types=1);

function expect(mixed $actual, mixed $wanted): void
{
    if ($actual !== $wanted) {
        throw new LogicException(sprintf('got %s, want %s', json_encode($actual), json_encode($wanted)));
    }
}

function waitUntil(string $what, callable $condition): mixed
{
    echo "waiting until $what\n";
    while (!($result = $condition())) {
        usleep(100_000);
    }
    return $result;
}
