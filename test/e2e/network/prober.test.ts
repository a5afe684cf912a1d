// Probes against real servers in network namespaces.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { ProbeRequest } from '../../../src/agent/index.ts';
import type { ProbeTarget, TaskId } from '../../../src/model/index.ts';
import { NamespaceProber } from '../../../src/node/runtime/prober/namespace-prober.ts';
import { succeed } from '../../support/command.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

const SERVER = String.raw`
const net = require('node:net');
const responses = {
  '/ok': 'HTTP/1.1 204 No Content\r\n\r\n',
  '/busy': 'HTTP/1.0 503 Busy\r\n\r\n',
  '/hints': 'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 500 Oops\r\n\r\n',
  '/redirect': 'HTTP/1.1 302 Found\r\nLocation: http://198.51.100.2/ok\r\n\r\n',
  '/login': 'HTTP/1.1 302 Found\r\nlocation: http://login.test/busy\r\n\r\n',
  '/loop': 'HTTP/1.1 301 Moved\r\nLocation: https://loop.test/loop\r\n\r\n',
  '/cookie': 'HTTP/1.1 302 Found\r\nSet-Cookie: seen=1; Path=/\r\nLocation: /cookie\r\n\r\n',
  '/banner': 'SSH-2.0-OpenSSH\r\n',
  '/close': '',
};
net.createServer((socket) => {
  console.log('connection');
  socket.on('error', () => socket.destroy());
  socket.once('data', (request) => {
    const path = String(request).split(' ')[1];
    const flood = () => socket.write('HTTP/1.1 100 Continue\r\n\r\n'.repeat(100), (error) => error || setImmediate(flood));
    if (path === '/flood') flood();
    else if (String(request).includes('Cookie: seen=1\r\n')) socket.end(responses['/ok']);
    else if (path === '/') socket.end('HTTP/1.1 302 Found\r\nLocation: /' + /X-Forwarded-Host: (\w+)/.exec(request)[1] + '\r\n\r\n');
    else if (path in responses) socket.end(responses[path]);
  });
}).listen(80, '0.0.0.0', () => console.log('listening'));
require('node:http2').createServer().listen(82);
require('node:http').createServer().listen(83);
require('node:http').createServer(({ headers }, response) => {
  if (headers.host !== 'shop.test') response.statusCode = 400;
  else if (headers['x-forwarded-proto'] !== 'https') response.statusCode = 301;
  response.end();
}).listen(84);
net.createServer().listen(81, '127.0.0.1');
`;

const prober = new NamespaceProber();
const servers: ChildProcess[] = [];
let namespaces: readonly NetworkNamespace[];
let task: NetworkNamespace;
/** What the server in the neighboring namespace has printed. No probe may reach it. */
let neighborLog = '';

beforeAll(async () => {
  namespaces = await NetworkNamespace.createBridged(2);
  task = namespaces[0] as NetworkNamespace;
  for (const namespace of namespaces.slice(0, 2)) {
    const [nsenter = '', ...prefix] = namespace.nsenterPrefix;
    const server = spawn(nsenter, [...prefix, process.execPath, '-e', SERVER]);
    servers.push(server);
    await once(server.stdout, 'data');
  }
  servers[1]?.stdout?.on('data', (chunk) => {
    neighborLog += chunk;
  });
});

afterAll(async () => {
  prober.release();
  for (const server of servers) server.kill();
  for (const namespace of namespaces) await namespace.dispose();
});

const http = (path: string): ProbeTarget => ({ protocol: 'http', port: 80, path });

async function probe(target: ProbeRequest['target'], { timeoutMs = 20_000, path = `/run/netns/${task.name}` } = {}) {
  const sandbox = { path, address: task.host ?? '' };
  const { outcome, message } = await prober.probe({ taskId: 'task1' as TaskId, sandbox, target, timeoutMs });
  return `${outcome}: ${message}`;
}

test.each([
  ['/ok', 'success: HTTP status 204'],
  ['/redirect', 'success: HTTP status 302'],
  ['/busy', 'failure: HTTP status 503'],
  ['/hints', 'failure: HTTP status 500'],
  ['/banner', 'failure: the response from port 80 is not HTTP/1.1'],
  ['/flood', 'failure: the response from port 80 is not HTTP/1.1'],
  ['/close', 'failure: port 80 closed the connection without an HTTP response'],
])('the result of %s is "%s"', async (path, result) => {
  expect(await probe(http(path))).toBe(result);
});

// The server redirects `/` to the path that is named after the host.
test.each([
  ['login.test', 'failure: HTTP status 503'],
  ['loop.test', 'failure: it redirects in a loop'],
  ['cookie.test', 'success: HTTP status 204'],
  ['redirect.test', 'success: HTTP status 302'],
])('a visit to %s follows the redirects within the site, and reports "%s"', async (Host, result) => {
  expect(await probe({ protocol: 'site', request: { Port: 80, Host, Scheme: 'https', Path: '/' } })).toBe(result);
});

test('a TCP probe fails if the server listens only on the loopback address', async () => {
  expect(await probe({ protocol: 'tcp', port: 80 })).toBe('success: port 80 accepts connections');
  expect(await probe({ protocol: 'tcp', port: 81 })).toBe('failure: connection refused on port 81');
});

test.each([
  [undefined, 'HTTP status 400'],
  [{ Port: 84, Host: 'shop.test', Scheme: 'http' }, 'HTTP status 301'],
  [{ Port: 84, Host: 'shop.test', Scheme: 'https' }, 'HTTP status 200'],
  [{ Port: 84, Host: 'shop.test /other\n', Scheme: 'https' }, 'the host name of the route is invalid'],
] as const)('a probe with the origin %j reports: %s', async (origin, message) => {
  const sandbox = { path: `/run/netns/${task.name}`, address: task.host ?? '' };
  const request = { taskId: 'task1' as TaskId, sandbox, target: { ...http('/'), port: 84 }, origin, timeoutMs: 20_000 };
  expect(await prober.probe(request)).toMatchObject({ message });
});

test('only a server with HTTP/2 passes the check of an h2c route', async () => {
  expect(await probe({ protocol: 'h2c', port: 82 })).toMatch(/^success/);
  expect(await probe({ protocol: 'h2c', port: 83 })).toMatch(/^failure: port 83 does not respond with HTTP.2/);
});

test('servers that hang time out, and do not hold up other probes', async () => {
  const hanging = Array.from({ length: 100 }, () => probe(http('/hang'), { timeoutMs: 1_000 }));
  expect(await probe(http('/ok'))).toBe('success: HTTP status 204');
  expect(new Set(await Promise.all(hanging))).toEqual(new Set(['failure: no response from port 80 within 1 s']));
});

test("refuses the node's own namespace, and reports a missing namespace as an error", async () => {
  expect(await probe(http('/ok'), { path: `/proc/${process.pid}/ns/net` })).toMatch(/^error: .* the node's network/);
  expect(await probe(http('/ok'), { path: '/run/netns/ruche-missing' })).toMatch(/^error: cannot open/);
  expect(await probe(http('/ok'), { path: '/etc/passwd' })).toMatch(/^error: cannot open .*setns/);
});

test('a daemon that is busy for longer than the timeout fails no probe', async () => {
  const stall = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600), 1);
  const result = await probe(http('/ok'), { timeoutMs: 500 }).finally(() => clearInterval(stall));
  expect(result).toBe('success: HTTP status 204');
});

test('names the listeners of the task if a port is closed', async () => {
  expect(await probe({ protocol: 'h2c', port: 81 })).toContain('the task listens on 127.0.0.1:81, 0.0.0.0:80, [::]:82');
});

test('a task cannot send a probe elsewhere with a redirect, NAT or a route', async () => {
  const inside = (script: string) => succeed('ip', ['netns', 'exec', task.name, 'sh', '-ec', script]);
  await inside(`echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet
    nft 'table ip t {
      chain o { type nat hook output priority -100; tcp dport 80 dnat to 198.51.100.2; }
      chain p { type nat hook postrouting priority 100; ip daddr 198.51.100.2 snat to 198.51.100.1; }
    }'`);
  await probe(http('/ok'), { timeoutMs: 1_000 });
  await inside(`nft delete table ip t
    ip address flush dev eth0; ip address add 198.51.100.3/24 dev eth0; ip route add 198.51.100.1 via 198.51.100.2`);
  await succeed('ip', ['-n', namespaces[1]?.name ?? '', 'address', 'add', '198.51.100.1/24', 'dev', 'eth0']);
  await inside(`nft 'table ip t { chain p { type nat hook postrouting priority 100; oif eth0 masquerade; }; }'`);
  await probe(http('/ok'), { timeoutMs: 1_000 });
  expect(neighborLog).toBe('');
  // The task's own connections do take that route.
  await inside('socat /dev/null TCP:198.51.100.1:80');
  await expect.poll(() => neighborLog).toBe('connection\n');
});
