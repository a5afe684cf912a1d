// Runs the same container on the embedded engine and on dockerd, and compares what their log drivers send.

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { unzipSync } from 'node:zlib';
import { addExtension, Unpackr } from 'msgpackr';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { apiCallOk } from '../../support/api-call.ts';
import { createTestAuthority } from '../../support/certificates.ts';
import { run, succeed } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { killAndWait, startCollector } from '../../support/log-collector.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timing.ts';

type Options = Record<string, string>;
type Decode = (blocks: Buffer[]) => unknown[];

const SCRIPT = String.raw`echo 'café "x"'; echo; seq 5000 | tr '\n' ,; echo; printf 'o%ss\n' op >&2; printf 'the %s\n' end`;
const POLL = { timeout: WAIT_TIMEOUT_MS };

addExtension({
  type: 0,
  unpack: (bytes) => ({ eventTime: Buffer.from(bytes).readUInt32BE() }),
});

const lines: Decode = (blocks) => Buffer.concat(blocks).toString().split('\n');
const datagrams: Decode = (blocks) => blocks.map(String);
const msgpack: Decode = (blocks) => new Unpackr({ useRecords: false }).unpackMultiple(Buffer.concat(blocks));
const gelfStream: Decode = (blocks) =>
  Buffer.concat(blocks)
    .toString()
    .split('\0')
    .slice(0, -1)
    .map((text) => JSON.parse(text));

function countedFrames(blocks: Buffer[]): string[] {
  return Array.from(
    Buffer.concat(blocks)
      .toString()
      .matchAll(/(\d+) (.*\n)/g),
    ([, length, frame = '']) => {
      expect(Buffer.byteLength(frame)).toBe(Number(length));
      return frame;
    },
  );
}

function gelfDatagrams(blocks: Buffer[]): unknown[] {
  const isChunk = (block: Buffer) => block.readUInt16BE() === 0x1e0f;
  const groups = Map.groupBy(blocks, (block) => (isChunk(block) ? block.toString('hex', 2, 10) : block));
  return Array.from(groups.values(), (group) => {
    for (const [index, chunk] of group.filter(isChunk).entries())
      expect([chunk[10], chunk[11]]).toEqual([index, group.length]);
    const bytes = Buffer.concat(group.map((block) => block.subarray(isChunk(block) ? 12 : 0)));
    return { firstByte: bytes[0], ...JSON.parse(String(bytes[0] === 0x7b ? bytes : unzipSync(bytes))) };
  });
}

/** Masks IDs and times but keeps their formats. Sorts the records, because the order of the two streams can vary. */
function normalize(records: unknown[], id: string): string[] {
  const mask = (key: string, value: unknown): unknown => {
    const seconds = key === '_created' ? Date.parse(String(value)) / 1000 : value;
    if (typeof seconds === 'number' && Math.abs(seconds - Date.now() / 1000) < 300) return 'NOW';
    return value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value;
  };
  return records
    .map((record) =>
      JSON.stringify(record, mask)
        .replaceAll(id, 'FULL_ID')
        .replaceAll(id.slice(0, 12), 'ID')
        .replaceAll(/[\da-f]{64}/g, 'HASH')
        .replace(/\w{3} [ \d]\d \d\d:\d\d:\d\d (.*?)\[\d+\]/, 'STAMP $1[PID]')
        .replace(/[\d-]{10}T[\d:]{8}(?:(\.)\d{6})?(?:Z|[+-][\d:]{5}) (\S+ \S+) \d+/, 'TIME$1 $2 PID')
        .replace(/[\d,]{100,}/, (text) => `${text.length} bytes up to ${text.slice(-20)}`),
    )
    .sort();
}

describe('the records match those of dockerd', requiresDockerd, () => {
  let network: NetworkNamespace;
  let fixture: DaemonFixture;
  let dockerd: Dockerd;

  beforeAll(async () => {
    network = await NetworkNamespace.create();
    fixture = await createDaemonFixture('embedded', { network });
    dockerd = await startDockerd('logs', network, SYSTEM_DOCKER);
  });

  afterAll(async () => {
    await dockerd?.stop();
    await fixture?.dispose();
  });

  async function recordsOf(socket: string, Type: string, options: Options, read: (id: string) => Promise<unknown[]>) {
    const Config = { labels: 'com.example.team', 'env-regex': '^STAGE', ...options };
    const { Id } = (await apiCallOk(socket, 'POST', '/containers/create?name=talker', {
      Image: 'busybox',
      Cmd: ['sh', '-c', SCRIPT],
      Env: ['STAGE=two\nlines'],
      Labels: { 'com.example.team': 'blue', other: 'x' },
      HostConfig: { NetworkMode: 'none', LogConfig: { Type, Config } },
    })) as { Id: string };
    try {
      await apiCallOk(socket, 'POST', `/containers/${Id}/start`);
      for (const text of ['oops', 'the end'])
        await expect.poll(async () => JSON.stringify(await read(Id)), POLL).toContain(text);
      return normalize(await read(Id), Id);
    } finally {
      await apiCallOk(socket, 'DELETE', `/containers/${Id}?force=true`);
    }
  }

  async function compare(
    driver: string,
    protocol: string,
    options: Options,
    decode: Decode,
    tls?: [string, string, string],
  ) {
    const collect = async ({ socket }: { socket: string }) => {
      const blocks: Buffer[] = [];
      const { address, stop } = await startCollector(network, protocol, (bytes) => blocks.push(bytes), tls);
      onTestFinished(stop);
      return recordsOf(socket, driver, { ...options, [`${driver}-address`]: address }, async () => decode(blocks));
    };
    const [actual, expected] = await Promise.all([fixture.daemon, dockerd].map(collect));
    expect(actual).toEqual(expected);
  }

  test.for<[string, string, Options, Decode]>([
    ['syslog', 'tcp', {}, lines],
    ['syslog', 'udp', { 'syslog-format': 'rfc3164', 'syslog-facility': 'local3' }, datagrams],
    ['syslog', 'tcp', { 'syslog-format': 'rfc5424', tag: '{{.ImageName}}/{{.Name}}' }, lines],
    ['gelf', 'tcp', {}, gelfStream],
    ['gelf', 'udp', {}, gelfDatagrams],
    ['gelf', 'udp', { 'gelf-compression-type': 'zlib' }, gelfDatagrams],
    ['gelf', 'udp', { 'gelf-compression-type': 'none' }, gelfDatagrams],
    ['fluentd', 'tcp', {}, msgpack],
    ['fluentd', 'tcp', { 'fluentd-sub-second-precision': 'true', tag: 'app.{{.Name}}' }, msgpack],
  ])('%s over %s with %j', (args) => compare(...args));

  test('syslog over mutual TLS', async () => {
    const authority = await createTestAuthority(dockerd.directory, 'logs');
    const { cert, key } = await authority.issue('peer');
    const options = {
      'syslog-format': 'rfc5424micro',
      'syslog-tls-ca-cert': authority.caFile,
      'syslog-tls-cert': cert,
      'syslog-tls-key': key,
    };
    await compare('syslog', 'tcp+tls', options, countedFrames, [authority.caFile, cert, key]);
  });

  test("journald, as systemd's journal stores them", async () => {
    // The test runner has its own mount namespace, so this does not affect the machine's journal.
    const sockets = '/run/systemd/journal';
    const logs = `${dockerd.directory}/logs`;
    for (const path of [sockets, logs, '/run/log']) await mkdir(path, { recursive: true });
    await succeed('mount', ['-t', 'tmpfs', 'journal', sockets]);
    const script = `mount --bind ${logs} /run/log && mount -t tmpfs none /var/log && exec /lib/systemd/systemd-journald`;
    const journal = spawn('unshare', ['--mount', '--net', 'sh', '-c', script], { stdio: 'ignore' });
    onTestFinished(async () => {
      await killAndWait(journal);
      await succeed('umount', ['--lazy', sockets]);
    });
    await expect.poll(() => existsSync(`${sockets}/socket`), POLL).toBe(true);
    const read = async (id: string) => {
      const { stdout } = await run('journalctl', ['-D', `${logs}/journal`, '-ao', 'json', `CONTAINER_ID_FULL=${id}`]);
      const entries = stdout.trim().split('\n');
      return entries.map((line) =>
        JSON.parse(line, (key, value) => (/^(_|SYSLOG_TIMESTAMP)/.test(key) ? undefined : value)),
      );
    };
    const actual = await recordsOf(fixture.daemon.socket, 'journald', {}, read);
    expect(actual).toEqual(await recordsOf(dockerd.socket, 'journald', {}, read));
  });
});
