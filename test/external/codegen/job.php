<?php
// Runs one job with the generated PHP client. run.mjs checks the output.
use OpenAPI\Client\{Api\DefaultApi, ApiException, Configuration};
use OpenAPI\Client\Model\{NewGroup, NewLog, NewRecord, Settlement};

require 'GuzzleHttp/autoload.php';
spl_autoload_register(function ($class) {
    $file = strtr(str_replace('OpenAPI\Client', 'lib', $class), '\\', '/') . '.php';
    if (is_file($file)) require $file;
});

const LOG = 'php';
$api = new DefaultApi(config: (new Configuration())->setHost($argv[1]));

$log = $api->createLog(LOG, new NewLog(['budget_bytes' => 8 << 30, 'replication' => 1]));
echo "budget {$log->getBudgetBytes()}\n";
$api->createGroup(LOG, 'workers', new_group: new NewGroup(['results_ms' => 600_000, 'from' => 'earliest']));
$text = new NewRecord(['value' => 'tea', 'key' => 'ada', 'headers' => ['task' => 'brew']]);
$binary = new NewRecord(['value' => ['base64' => '/w==']]);
echo "appended {$api->appendRecords(LOG, [$text, $binary])->getBaseOffset()}\n";
echo "scheduled {$api->appendRecords(LOG, [$text], after: '1h')->getCount()}\n";
$api->describeJob(LOG, 'workers', 0);

$job = $api->claimRecords(LOG, 'workers', wait: '30s')->getRecords()[0];
echo "claimed {$job->getValue()} {$job->getKey()} ", implode('=', $job->getHeaders()[0]), "\n";
$done = new Settlement(['token' => $job->getToken(), 'result' => 'served']);
echo "settled {$api->settleRecords(LOG, 'workers', [$done])->getOutcomes()[0]}\n";
$status = $api->describeJob(LOG, 'workers', $job->getOffset());
echo "job {$status->getOutcome()} {$status->getResult()}\n";
echo "binary {$api->readRecords(LOG)->getRecords()[1]->getValue()->base64}\n";

try {
    $api->describeLog('missing');
} catch (ApiException $error) {
    echo "error {$error->getCode()}\n";
}
