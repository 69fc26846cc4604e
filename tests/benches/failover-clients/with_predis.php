<?php
// Appends numbers with Predis, for `failover`. The arguments are the Sentinels' ports.

error_reporting(E_ALL & ~E_DEPRECATED);
require 'Predis/Autoloader.php';
Predis\Autoloader::register();

function connect(array $ports): Predis\Client
{
    $client = new Predis\Client(array_map(fn($port) => "tcp://127.0.0.1:$port", $ports), [
        'replication' => 'sentinel',
        'service' => 'jobs',
        'parameters' => ['read_write_timeout' => 2],
    ]);
    $client->getConnection()->setRetryLimit(0);
    return $client;
}

for ($number = 0; ; $number++) {
    try {
        $client ??= connect(array_slice($argv, 1));
        $client->rpush('Predis', $number);
        echo "ok $number\n";
    } catch (Predis\PredisException $error) {
        echo "failed $number: {$error->getMessage()}\n";
        // A client never returns to a Sentinel that has failed once.
        $client = null;
    }
    usleep(50_000);
}
