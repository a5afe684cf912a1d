import { createHash } from 'node:crypto';
import { chmod, copyFile, mkdir, readdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { run, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

const SERVICES = 12;

let daemon: Daemon;
let swarm: string;
beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  swarm = join(daemon.directory, 'state', 'swarm');
  await daemon.initSwarm();
  for (let i = 0; i < SERVICES; i++) expect((await create(`s${i}`)).status).toBe(201);
});
afterAll(() => daemon?.dispose());

const create = (name: string) =>
  daemon.call('POST', '/services/create', {
    Name: name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
    Mode: { Replicated: { Replicas: 0 } },
  });

/** Returns the path of the newest Raft log segment. */
async function newestSegment(): Promise<string> {
  const names = (await readdir(join(swarm, 'log'))).filter((name) => /^log-\d+$/.test(name)).sort();
  return join(swarm, 'log', names.at(-1) ?? '');
}

/** Returns a hash of all files in the swarm state directory. */
async function fingerprint(): Promise<string> {
  const hash = createHash('sha256');
  const entries = await readdir(swarm, { recursive: true, withFileTypes: true });
  for (const entry of entries.filter((candidate) => candidate.isFile()).sort((a, b) => (a.name < b.name ? -1 : 1))) {
    hash.update(entry.name).update(await readFile(join(entry.parentPath, entry.name)));
  }
  return hash.digest('hex');
}

const membership = async (): Promise<{ LocalNodeState: string; Error: string }> =>
  ((await daemon.get('/info')).body as { Swarm: { LocalNodeState: string; Error: string } }).Swarm;

const names = async (): Promise<string[]> => {
  const services = await waitFor('the manager serves requests', async () => {
    const { status, body } = await daemon.get('/services');
    return status === 200 && (body as Array<{ Spec: { Name: string } }>);
  });
  return services.map(({ Spec }) => Spec.Name).sort();
};

describe('a corrupt state directory', () => {
  let all: string[];
  beforeEach(async () => {
    all = await names();
    await daemon.kill();
  });

  /**
   * Starts the daemon on the corrupt state. Asserts that it reports the error, rejects swarm requests, and modifies no
   * file.
   */
  async function expectStartupError(message: RegExp): Promise<void> {
    const before = await fingerprint();
    await daemon.launch();
    const info = await membership();
    expect(info.LocalNodeState).toBe('error');
    expect(info.Error).toMatch(message);
    expect((await create('refused')).status).toBe(503);
    expect((await daemon.docker(['swarm', 'init'])).status).not.toBe(0);
    await daemon.stop();
    expect(await fingerprint()).toBe(before);
  }

  test('detects a flipped bit in the middle of the Raft log and changes nothing', async () => {
    const file = await newestSegment();
    await copyFile(file, `${daemon.directory}/good`);
    const bytes = await readFile(file);
    const middle = Math.floor(endOfContent(bytes) / 2);
    bytes.writeUInt8(bytes.readUInt8(middle) ^ 0x10, middle);
    await writeFile(file, bytes);
    await expectStartupError(/state is corrupt: .*at byte \d+.*Restore the state directory/s);
    await copyFile(`${daemon.directory}/good`, file);
    await daemon.launch();
    expect(await names()).toEqual(all);
  });

  test('truncates a torn final batch and keeps all earlier entries', async () => {
    const file = await newestSegment();
    const bytes = await readFile(file);
    const end = endOfContent(bytes);
    bytes.fill(0, end - 20, end);
    await writeFile(file, bytes);
    await daemon.launch();
    // Only the last write was torn, so at most one entry is lost.
    expect((await names()).length).toBeGreaterThanOrEqual(all.length - 1);
    expect((await create('after-tear')).status).toBe(201);
  });

  test('rejects a world-readable key file and names it in the error', async () => {
    const key = join(swarm, 'node.key');
    await chmod(key, 0o644);
    await expectStartupError(/node\.key.*chmod 600/s);
    await chmod(key, 0o600);
    await daemon.launch();
    expect(await names()).toEqual(all);
  });

  test('reports an empty member file without discarding the state', async () => {
    const file = join(swarm, 'member.json');
    const good = await readFile(file);
    await writeFile(file, '');
    await expectStartupError(/member\.json/);
    await writeFile(file, good);
    await daemon.launch();
    expect(await names()).toEqual(all);
  });
});

test('a second daemon on the same state directory exits with an error, and the first keeps serving', async () => {
  const flags = ['--config', join(daemon.directory, 'ruche.json'), '--engine', 'embedded'];
  const paths = ['--state', join(daemon.directory, 'state'), '--run', join(daemon.directory, 'run-2')];
  const args = ['dist/ruche.mjs', 'daemon', ...flags, ...paths, '--socket', join(daemon.directory, 'second.sock')];
  const second = await run(process.execPath, args);
  expect(second.status).not.toBe(0);
  expect(second.stderr).toMatch(new RegExp(`\\b${daemon.pid}\\b`));
  expect(second.stderr).not.toMatch(/^\s+at /m);
  expect((await create('beside')).status).toBe(201);
});

test('a daemon that fails late in startup exits with an error message', async () => {
  await importBusybox(daemon);
  const id = await daemon.dockerOk(['run', '-d', 'busybox', 'sleep', '1000']);
  await daemon.kill();
  // The daemon hits this invalid exit file only after it has reattached to the running container.
  const invalidExitFile = join(daemon.directory, 'state', 'engine', 'exit', 'f'.repeat(64));
  await mkdir(invalidExitFile);
  const flags = ['--config', join(daemon.directory, 'ruche.json'), '--engine', 'embedded'];
  const paths = ['--state', join(daemon.directory, 'state'), '--run', join(daemon.directory, 'run')];
  const args = ['dist/ruche.mjs', 'daemon', ...flags, ...paths, '--socket', daemon.socket];
  const { status, stderr } = await run(process.execPath, args, { timeoutMs: 20_000 });
  expect(status).toBe(1);
  expect(stderr).toMatch(/^ruche: .*exit\/f{64}/m);
  await rmdir(invalidExitFile);
  await daemon.launch();
  expect(await daemon.dockerOk(['ps', '-q', '--no-trunc'])).toBe(id);
});

test('an interrupted init leaves the node inactive, and a new init succeeds', async () => {
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  await daemon.kill();
  await mkdir(join(swarm, 'log'), { recursive: true });
  await writeFile(join(swarm, 'node.key'), '{"version":1');
  await daemon.launch();
  expect((await membership()).LocalNodeState).toBe('inactive');
  await daemon.initSwarm();
  expect(await names()).toEqual([]);
  await rm(join(daemon.directory, 'good'), { force: true });
});

/** Returns the offset just past the last nonzero byte. */
function endOfContent(bytes: Uint8Array): number {
  return bytes.findLastIndex((byte) => byte !== 0) + 1;
}
