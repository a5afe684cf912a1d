// @slow

import { once } from 'node:events';
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { pack, unpack } from 'msgpackr';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../../../test/support/base/manual-clock.ts';
import { Semaphore } from '../../../../base/index.ts';
import { listLogFiles } from '../files.ts';
import { LogRotator } from '../rotator.ts';
import { DatagramSockets } from './datagram-sockets.ts';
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
  const counters = { shippedLines: 0, droppedBytes: 0, unconfirmedBytes: 0, failures: 0 };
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
        datagrams: new DatagramSockets(),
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

test.for([{}, { compress: true as const }])(
  'counts exactly the unshipped bytes of expired files with %j',
  async (retention) => {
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
      await rotator.retainCurrent();
      await expect.poll(async () => (await listLogFiles(directory))[0]?.isCompressed, POLL).toBe(retention.compress);
    }
    await shipper.ship();
    expect(received()).toEqual(['shipped', 'older', 'newer']);
    expect(counters).toEqual({
      shippedLines: 3,
      droppedBytes: (line('lost') + line('lost too')).length,
      unconfirmedBytes: 0,
      failures: 0,
    });
  },
);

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

test.for(['host', '_host', '[host]', 'message', '__container_id'])(
  'the label %s replaces no field in Logstash',
  (name) => {
    const encode = createEncoder({
      ...base,
      driver: 'gelf',
      attributes: { [name]: 'forged' },
      options: { 'gelf-compression-type': 'none' },
    });
    const event = JSON.parse(encode([{ stream: 'stdout', at, bytes: Buffer.from('hello') }]).frames.join(''));
    event.message = event.short_message;
    for (const key of Object.keys(event).filter((key) => key.startsWith('_')))
      event[key.slice(1).replace(/^\[(.*)\]$/, '$1')] = event[key];
    expect(event).toMatchObject({ host: 'host', message: 'hello', container_id: 'id' });
  },
);

describe.for(['syslog', 'gelf', 'fluentd'] as const)('the %s driver', (driver) => {
  /** Ships one line over TCP. `serve` gets each connection and its number, which starts at 1. */
  async function shipTo(serve: (socket: Socket, number: number) => void, hasEnded = true) {
    const sockets: Socket[] = [];
    let received = '';
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      socket.on('data', (bytes) => {
        received += bytes;
      });
      socket.on('error', () => socket.destroy());
      serve(socket, sockets.push(socket));
    }).listen(0, '127.0.0.1');
    onTestFinished(() => {
      server.close();
      for (const socket of sockets) socket.destroy();
    });
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const { write, open, clock, counters } = setUp({ driver, address: { protocol: 'tcp', host: '127.0.0.1', port } });
    write(line('marker'));
    const shipper = await open(hasEnded);
    void shipper.ship();
    const copies = () => received.split('marker').length - 1;
    /** Sockets on loopback react within a few turns of the event loop, so no timer overtakes them. */
    async function finish(): Promise<void> {
      while (!shipper.isIdle) {
        for (let turn = 0; turn < 10; turn++) await setImmediate();
        clock.advance(200);
      }
    }
    return { sockets, clock, counters, copies, finish };
  }

  /** The inputs of Graylog and Logstash close their side when they have read the end of the stream. */
  const closeInOrder = (socket: Socket) => socket.on('end', () => socket.end());
  /** Fluentd sets SO_LINGER to 0. */
  const closeWithReset = (socket: Socket) => socket.on('end', () => socket.resetAndDestroy());
  const rejectLine = (socket: Socket) => socket.on('data', () => socket.resetAndDestroy());

  test.for([closeInOrder, closeWithReset])('sends a line once with %o', async (serve) => {
    const { finish, copies, counters } = await shipTo(serve);
    await finish();
    expect([copies(), counters]).toMatchObject([1, { shippedLines: 1, failures: 0 }]);
  });

  test('sends a line once to a collector that never closes, and reports it as unconfirmed', async () => {
    const { finish, copies, counters } = await shipTo(() => undefined);
    await finish();
    expect([copies(), counters]).toMatchObject([1, { shippedLines: 0, unconfirmedBytes: line('marker').length }]);
  });

  test.for([
    ['restarts', closeWithReset],
    ['stalls', () => undefined],
  ] as const)('repeats a line if the collector %s', async ([, fail]) => {
    const { finish, copies, counters } = await shipTo((socket, number) => (number === 1 ? fail : closeInOrder)(socket));
    await finish();
    expect([copies(), counters]).toMatchObject([2, { shippedLines: 1, failures: 1, unconfirmedBytes: 0 }]);
  });

  test('stops repeating a line that the collector rejects', async () => {
    const { finish, copies, counters } = await shipTo((socket) => closeInOrder(rejectLine(socket)));
    await finish();
    expect([copies(), counters]).toMatchObject([5, { shippedLines: 0, unconfirmedBytes: line('marker').length }]);
  });

  test('waits while a proxy has no collector behind it', async () => {
    const { finish, copies, counters } = await shipTo((socket, number) => {
      if (number === 1) rejectLine(socket);
      else if (number < 20) socket.resetAndDestroy();
      else closeInOrder(socket);
    });
    await finish();
    expect([copies(), counters]).toMatchObject([2, { shippedLines: 1, unconfirmedBytes: 0 }]);
  });

  test('repeats nothing if the collector closes an idle connection', async () => {
    const { sockets, clock, copies, counters } = await shipTo(closeInOrder, false);
    await expect.poll(copies, POLL).toBe(1);
    clock.advance(1_000);
    sockets[0]?.end();
    await expect.poll(() => counters, POLL).toMatchObject({ shippedLines: 1, failures: 0 });
  });
});

test('does not repeat what Fluentd has acknowledged before it fails', async () => {
  const { write, open, listen, clock, counters } = setUp({
    driver: 'fluentd',
    options: { 'fluentd-request-ack': 'true' },
  });
  const received: string[] = [];
  await listen((socket) =>
    socket.on('data', (bytes: Buffer) => {
      const [, entries, { chunk }] = unpack(bytes);
      for (const [, record] of entries) received.push(record.log);
      if (received.length === 2) socket.destroy();
      else socket.write(pack({ ack: chunk }));
    }),
  );
  // The unfinished line is sent in a batch of its own.
  write(line('a') + line('b', 'P'));
  const shipped = (await open()).ship();
  await expect.poll(() => counters.failures, POLL).toBe(1);
  clock.advance(1000);
  await shipped;
  expect([received, counters.shippedLines]).toEqual([['a', 'b', 'b'], 2]);
});
