import { once } from 'node:events';
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { pack, unpack } from 'msgpackr';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../../../test/support/base/manual-clock.ts';
import { Semaphore } from '../../../../base/index.ts';
import { listLogFiles } from '../files.ts';
import { LogRotator } from '../rotator.ts';
import { DatagramRelays } from './datagram-relays.ts';
import { createEncoder } from './formats.ts';
import { toMessages } from './messages.ts';
import { readPosition } from './position.ts';
import { endedSource, Shipper } from './shipper.ts';
import type { ShippingTarget } from './target.ts';

const at = '2026-01-02T03:04:05Z';
const line = (text: string, kind = 'F') => `${at} stdout ${kind} ${text}\n`;
const base: ShippingTarget = {
  ...{ driver: 'syslog', address: { protocol: 'unix', path: '' }, options: {}, tag: 'tag', attributes: {} },
  ...{ hostname: 'host', id: 'id', name: 'web', imageId: '', imageName: '', command: '', createdAt: at },
};

function setUp(overrides: Partial<ShippingTarget> = {}) {
  const root = mkdtempSync(`${tmpdir()}/ruche-ship-`);
  const [directory, path, positionFile] = [`${root}/logs`, `${root}/socket`, `${root}/position`];
  mkdirSync(directory);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const clock = new ManualClock();
  const counters = { shippedLines: 0, droppedBytes: 0, failures: 0 };
  const warnings: unknown[] = [];
  const log = { info: () => undefined, warn: (fields: unknown) => warnings.push(fields), error: () => undefined };
  const target: ShippingTarget = { ...base, address: { protocol: 'unix', path }, ...overrides };
  const blocks: Buffer[] = [];
  return {
    ...{ directory, clock, counters, warnings },
    write: (text: string) => appendFileSync(`${directory}/log`, text),
    received: () => Array.from(blocks.join('').matchAll(/\]: (.*)/g), ([, text]) => text),
    async open(hasEnded = true) {
      const options = {
        clock,
        log,
        target,
        counters,
        positionFile,
        relays: new DatagramRelays(clock),
        turns: new Semaphore(1),
      };
      const source = { ...endedSource(directory), hasEnded: () => hasEnded };
      const shipper = new Shipper(options, source, await readPosition(positionFile));
      onTestFinished(() => shipper.stop(0));
      return shipper;
    },
    async listen(serve = (socket: Socket) => socket.on('data', (bytes: Buffer) => blocks.push(bytes))) {
      const server = createServer(serve).listen(path);
      onTestFinished(() => void server.close());
      await once(server, 'listening');
    },
  };
}

const POLL = { interval: 5, timeout: 10_000 };

test('keeps retrying through an outage of more than a minute, and warns once', async () => {
  const { write, open, listen, clock, counters, received, warnings } = setUp();
  write(line('a') + line('b', 'P'));
  const shipped = (await open()).ship();
  for (let failures = 1; failures <= 10; failures++) {
    await expect.poll(() => counters.failures, POLL).toBe(failures);
    if (failures === 10) await listen();
    clock.advance(8_000);
  }
  await shipped;
  expect(received()).toEqual(['a', 'b']);
  expect(warnings).toHaveLength(1);
});

test('saves an unfinished line with the position', async () => {
  const { write, open, listen, received } = setUp();
  await listen();
  write(line('a') + line('hé', 'P'));
  const first = await open(false);
  void first.ship();
  await expect.poll(received, POLL).toEqual(['a']);
  await first.stop(1000);
  write(line('llo'));
  await (await open()).ship();
  expect(received()).toEqual(['a', 'héllo']);
});

test.for([
  {},
  { compress: true as const },
])('counts exactly the unshipped bytes of expired files with %j', async (retention) => {
  const { directory, write, open, listen, received, counters } = setUp();
  await listen();
  const shipper = await open();
  write(line('shipped'));
  const rotator = new LogRotator(
    directory,
    { ...retention, maxFiles: 2, onExpire: (file) => shipper.expire(file) },
    (cause) => expect.fail(String(cause)),
  );
  await rotator.start();
  onTestFinished(() => rotator.stop());
  await shipper.ship();
  write(line('lost'));
  for (const text of ['lost too', 'older', 'newer']) {
    writeFileSync(`${directory}/next`, line(text));
    renameSync(`${directory}/next`, `${directory}/log`);
    rotator.retainCurrent();
    await expect.poll(async () => (await listLogFiles(directory))[0]?.isCompressed, POLL).toBe(retention.compress);
  }
  await shipper.ship();
  expect(received()).toEqual(['shipped', 'older', 'newer']);
  expect(counters).toEqual({ shippedLines: 3, droppedBytes: (line('lost') + line('lost too')).length, failures: 0 });
});

test('repeats a batch until Fluentd acknowledges it', async () => {
  const { write, open, listen, clock, counters } = setUp({
    driver: 'fluentd',
    options: { 'fluentd-request-ack': 'true' },
  });
  const batches: unknown[] = [];
  await listen((socket) =>
    socket.on('data', (bytes: Buffer) => {
      const [tag, entries, { chunk }] = unpack(bytes);
      if (batches.push([tag, entries]) === 1) socket.end();
      else socket.write(pack({ ack: chunk }));
    }),
  );
  write(line('a'));
  const shipped = (await open()).ship();
  await expect.poll(() => counters.failures, POLL).toBe(1);
  clock.advance(1000);
  await shipped;
  const batch = [
    'tag',
    [[Date.parse(at) / 1000, { container_id: 'id', container_name: '/web', source: 'stdout', log: 'a' }]],
  ];
  expect(batches).toEqual([batch, batch]);
});

test('does not read a device as a TLS file', async () => {
  const { write, open, warnings } = setUp({
    address: { protocol: 'tls', host: '127.0.0.1', port: 1 },
    options: { 'syslog-tls-ca-cert': '/dev/zero' },
  });
  write(line('a'));
  void (await open()).ship();
  await expect.poll(() => JSON.stringify(warnings), POLL).toContain('/dev/zero is not a PEM file');
});

test('splits a long line between characters', () => {
  const text = '€'.repeat(12_000);
  const messages = toMessages([{ stream: 'stdout', at, bytes: Buffer.from(text), isPartial: false }], {});
  expect(messages.map(({ part }) => part?.isLast)).toEqual([false, false, true]);
  expect(messages.map(({ bytes }) => bytes).join('')).toBe(text);
});

test.for(['gelf', 'fluentd', 'journald'] as const)('a label cannot forge the origin of a %s record', (driver) => {
  const attributes = { container_id: 'forged', ...(driver === 'journald' && { unit: 'forged', object_pid: 'forged' }) };
  const encode = createEncoder({ ...base, driver, attributes, options: { 'gelf-compression-type': 'none' } });
  const text = encode([{ stream: 'stdout', at, bytes: Buffer.from('hello') }]).frames.join('');
  expect(text).toContain('hello');
  expect(text).not.toContain('forged');
});
