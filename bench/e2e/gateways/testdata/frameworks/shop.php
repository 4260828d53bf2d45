<?php
// The shop in Laravel, with its default routing: php -S 127.0.0.1:PORT shop.php.

declare(strict_types=1);

use Illuminate\Foundation\Application;
use Illuminate\Http\Request;
use Illuminate\Http\Response;
use Symfony\Component\HttpKernel\Exception\HttpException;

require 'Illuminate/autoload.php';

// In production, the web server hands every path to index.php.
$_SERVER['SCRIPT_NAME'] = $_SERVER['PHP_SELF'] = '/index.php';
$_SERVER['SCRIPT_FILENAME'] = __DIR__ . '/index.php';

$router = (new Application(__DIR__))->make('router');
$routes = ['/login' => 'POST', '/login-help' => 'POST', '/exports' => 'POST', '/items' => 'GET', '/items.js' => 'GET', '/orders' => 'DELETE'];
foreach ($routes as $path => $method) {
    $type = str_ends_with($path, '.js') ? 'text/javascript' : 'text/html';
    $router->match($method, $path, fn (): Response => new Response("handled $path", 200, ['Content-Type' => $type]));
}

try {
    $router->dispatch(Request::capture())->send();
} catch (HttpException $refusal) {
    http_response_code($refusal->getStatusCode());
}
