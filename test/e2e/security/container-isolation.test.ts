import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import { requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { createEngineFixture, type EngineFixture, runShell } from '../../support/embedded.ts';

const run = promisify(execFile);

let fixture: EngineFixture;
let engine: EmbeddedEngine;
beforeAll(async () => {
  fixture = await createEngineFixture();
  ({ engine } = fixture);
});
afterAll(() => fixture?.dispose());

describe('container restrictions', () => {
  test('cannot create namespaces or mount file systems unless it has CAP_SYS_ADMIN', async () => {
    const { stdout } = await runShell(
      engine,
      'unshare -U true; unshare -m true; mount -t tmpfs x /tmp || echo no mount; grep Seccomp: /proc/self/status',
    );
    expect(stdout).toMatch(/^no mount\nSeccomp:\s+2\n$/);
    const withSysAdmin = await runShell(engine, 'unshare -m true && mount -t tmpfs x /tmp && echo mounted', {
      HostConfig: { CapAdd: ['SYS_ADMIN'] },
    });
    expect(withSysAdmin.stdout).toBe('mounted\n');
  });

  test('cannot read files that expose host information or write files that affect the host', async () => {
    const { stdout, code } = await runShell(
      engine,
      'cat /proc/keys /proc/timer_list | wc -c; touch /proc/sys/kernel/x 2>&1; echo 1 >/proc/sysrq-trigger; ls /sys/firmware | wc -l; touch /sys/x; exit 0',
    );
    expect(code).toBe(0);
    expect(stdout.split('\n')[0]).toBe('0');
    expect(stdout).toMatch(/\n0\n$/);
  });

  test('cannot open devices outside the allowlist, although it can create their nodes', async () => {
    const { stdout } = await runShell(
      engine,
      'mknod /disk b 254 0 && head -c1 /disk >/dev/null && echo READ; head -c4 /dev/zero | wc -c; ls /dev',
    );
    const [size, ...devices] = stdout.trim().split('\n');
    expect(size).toBe('4');
    expect(devices).toEqual([
      'fd',
      'full',
      'mqueue',
      'null',
      'ptmx',
      'pts',
      'random',
      'shm',
      'stderr',
      'stdin',
      'stdout',
      'tty',
      'urandom',
      'zero',
    ]);
  });

  test('cannot see file descriptors of the daemon or its helper processes', async () => {
    const { stdout } = await runShell(engine, 'ls /proc/1/fd; for f in 0 1 2; do readlink /proc/1/fd/$f; done');
    const [zero, one, two, ...targets] = stdout.trim().split('\n');
    expect([zero, one, two]).toEqual(['0', '1', '2']);
    expect(targets[0]).toBe('/dev/null');
    for (const target of targets.slice(1)) expect(target).toMatch(/^pipe:/);
  });

  test('honors no-new-privileges, added and dropped capabilities, and seccomp=unconfined', async () => {
    const { stdout } = await runShell(engine, 'grep -E "NoNewPrivs|CapBnd" /proc/self/status', {
      HostConfig: { SecurityOpt: ['no-new-privileges'], CapDrop: ['ALL'], CapAdd: ['CHOWN'] },
    });
    expect(stdout).toMatch(/CapBnd:\s+0000000000000001\nNoNewPrivs:\s+1/);
    const unconfined = await runShell(engine, 'grep Seccomp: /proc/self/status', {
      HostConfig: { SecurityOpt: ['seccomp=unconfined'] },
    });
    expect(unconfined.stdout).toMatch(/Seccomp:\s+0/);
  });

  test("cannot see the host's file system", async () => {
    const checkout = join(import.meta.dirname, '../../..');
    const { stdout } = await runShell(engine, `test -e '${checkout}' || test -e /var/lib || echo only its own root`);
    expect(stdout).toBe('only its own root\n');
  });
});

/** Splits output into non-empty lines with normalized whitespace. */
function normalizeLines(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim().replace(/\s+/g, ' '))
    .filter((line) => line !== '');
}

describe('isolation compared with dockerd', requiresDockerd, () => {
  let dockerd: Awaited<ReturnType<typeof startDockerd>>;
  beforeAll(async () => {
    dockerd = await startDockerd('secu');
  });
  afterAll(() => dockerd?.stop());

  async function runOnBothEngines(command: string): Promise<{ embedded: string[]; reference: string[] }> {
    const docker = run('docker', [
      '-H',
      `unix://${dockerd.socket}`,
      'run',
      '--rm',
      '--network',
      'none',
      'busybox:latest',
      'sh',
      '-c',
      command,
    ]);
    const [reference, embedded] = await Promise.all([docker, runShell(engine, command)]);
    return { embedded: normalizeLines(embedded.stdout), reference: normalizeLines(reference.stdout) };
  }

  test('has the same credentials and capabilities in /proc/self/status', async () => {
    const { embedded, reference } = await runOnBothEngines(
      'grep -E "^(Uid|Gid|Cap(Prm|Eff|Bnd|Amb)|NoNewPrivs|Seccomp:)" /proc/self/status',
    );
    expect(reference).toHaveLength(8);
    expect(embedded).toEqual(reference);
  });

  test('allows no device that dockerd does not allow', async () => {
    const { embedded, reference } = await runOnBothEngines(
      'ls -l /dev | grep -E "^[cbl]" | while read a b c d e f g; do echo $a $c $d $e $f; done; cat /sys/fs/cgroup/devices/devices.list 2>/dev/null',
    );
    const list = (lines: readonly string[]): string[] => lines.filter((line) => /^[cba] /.test(line)).sort();
    expect(list(embedded).filter((line) => !list(reference).includes(line))).toEqual([]);
    expect(embedded.filter((line) => line.startsWith('c')).length).toBeGreaterThan(5);
  });

  test('masks or protects every kernel path that dockerd does', async () => {
    const { embedded, reference } = await runOnBothEngines(
      "cat /proc/self/mounts | while read a b c d e; do echo $b $c $(echo $d | grep -oE '^(ro|rw)'); done | grep -E '^/(proc|sys|dev)'",
    );
    // Ruche follows a newer Docker's list and masks more paths. Every path that dockerd masks or mounts read-only must
    // be covered too.
    for (const line of reference)
      if (/ ro$|^\/proc\/|^\/sys\/firmware/.test(line))
        expect(
          embedded.some((embeddedLine) => embeddedLine.split(' ')[0] === line.split(' ')[0]),
          line,
        ).toBe(true);
    expect(embedded.filter((line) => / rw$/.test(line) && line.startsWith('/sys')).length).toBeLessThanOrEqual(1);
  });
});
