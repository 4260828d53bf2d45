<?php
const STINT_URL = 'http://127.0.0.1:7070/v1/check';
const FAIL_OPEN = true;

function retry_after(string $key, string $limit): int
{
    static $curl = null;
    $curl ??= curl_init(STINT_URL);
    // Stint refuses a key of over 512 bytes, and JSON replaces an invalid byte with three.
    if (strlen($key) > 512 || !preg_match('//u', $key)) {
        $key = hash('sha256', $key);
    }
    $request = ['checks' => [['key' => $key === '' ? 'anonymous' : $key, 'limits' => [$limit]]], 'timeout_ms' => 900];
    curl_setopt_array($curl, [
        CURLOPT_POSTFIELDS => json_encode($request),
        CURLOPT_HTTPHEADER => ['Content-Type: application/json', 'Authorization: Bearer ' . getenv('STINT_TOKEN')],
        CURLOPT_RETURNTRANSFER => true,
        CURLOPT_TIMEOUT => 1,
    ]);
    $body = (string) curl_exec($curl);
    $decision = json_decode($body, true)['decisions'][0] ?? null;
    if ($decision === null || $decision['via'] === 'unavailable') {
        error_log('stint: ' . (curl_error($curl) ?: $body));
        return FAIL_OPEN ? 0 : 1;
    }
    return $decision['allowed'] ? 0 : max(1, (int) ceil($decision['retry_ms'] / 1000));
}
