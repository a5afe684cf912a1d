import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, watch, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ContainerEvent } from '../../../src/engine/index.ts';
import { NetworkNamespaces } from '../../../src/network/index.ts';
import { findByArgument, kernelNetlink } from '../../../src/os/index.ts';
import {
  createEngineFixture,
  type EngineFixture,
  readOutput,
  runShell,
  startLongRunning,
  stepTimeout,
  uniqueName,
} from '../../support/embedded.ts';
import { eachRecord } from '../../support/engine/log-records.ts';

let fixture: EngineFixture;
let engine: EmbeddedEngine;
beforeAll(async () => {
  fixture = await createEngineFixture();
  ({ engine } = fixture);
});
afterAll(() => fixture?.dispose());

describe('container lifecycle', () => {
  test('reports state, exit code, timestamps and output from creation to removal', async () => {
    const before = Date.now();
    const id = await engine.createContainer(
      'whole-life',
      { Image: 'busybox', Cmd: ['sh', '-c', 'echo out; echo err >&2; exit 21'], Labels: { a: 'b' } },
      { signal: stepTimeout() },
    );
    expect((await engine.inspectContainer('whole-life', stepTimeout()))?.State.Status).toBe('created');
    await engine.startContainer(id, stepTimeout());
    expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(21);
    const inspect = await engine.inspectContainer(id, stepTimeout());
    expect(inspect?.State).toMatchObject({
      Status: 'exited',
      Running: false,
      ExitCode: 21,
      OOMKilled: false,
      Error: '',
      Pid: 0,
    });
    const [started, finished] = [inspect?.State.StartedAt, inspect?.State.FinishedAt].map((time) =>
      Date.parse(time ?? ''),
    );
    expect(started).toBeGreaterThanOrEqual(before - 1);
    expect(finished).toBeGreaterThanOrEqual(started ?? Number.NaN);
    expect(finished).toBeLessThanOrEqual(Date.now() + 1);
    expect(await readOutput(engine, id)).toEqual({ stdout: 'out\n', stderr: 'err\n' });
    await engine.removeContainer(id, stepTimeout());
    expect(await engine.inspectContainer(id, stepTimeout())).toBeUndefined();
    await engine.removeContainer(id, stepTimeout());
  });

  test('restarts an exited container on the same root file system', async () => {
    const id = await engine.createContainer(
      uniqueName(),
      { Image: 'busybox', Cmd: ['sh', '-c', 'echo x >>/count; exit $(wc -l </count)'] },
      { signal: stepTimeout() },
    );
    for (const run of [1, 2, 3]) {
      await engine.startContainer(id, stepTimeout());
      expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(run);
    }
    await engine.removeContainer(id, stepTimeout());
  });

  test('waits for the network interfaces before running the command, and can start again if their setup fails', async () => {
    const create = { Image: 'busybox', Cmd: ['sh', '-c', 'echo x >>/count; exit $(wc -l </count)'] };
    const id = await engine.createContainer(uniqueName(), create, { signal: stepTimeout() });
    await expect(engine.startContainer(id, stepTimeout(), Promise.reject(new Error('no link')))).rejects.toThrow(
      'no link',
    );
    const stop = new AbortController();
    const abandoned = engine.startContainer(id, stop.signal, new Promise(() => undefined));
    stop.abort(new Error('start canceled'));
    await expect(abandoned).rejects.toThrow('start canceled');
    const links = Promise.withResolvers<void>();
    const starting = engine.startContainer(id, stepTimeout(), links.promise);
    expect(await Promise.race([starting, new Promise((resolve) => setTimeout(resolve, 500, 'waits'))])).toBe('waits');
    links.resolve();
    await starting;
    expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(1);
    await engine.removeContainer(id, stepTimeout());
  });

  test('a failed start does not kill a client whose command line contains the container ID', async () => {
    const id = await engine.createContainer(
      uniqueName(),
      { Image: 'busybox', Cmd: ['/no/such'] },
      { signal: stepTimeout() },
    );
    // The arguments resemble those of `docker start ID`.
    const client = spawn('/bin/sh', ['-c', 'read line; exit 7', 'start', id], { stdio: ['pipe', 'ignore', 'ignore'] });
    const ended = once(client, 'exit');
    await expect(engine.startContainer(id, stepTimeout())).rejects.toThrow('no such file');
    client.stdin.end('\n');
    expect(await ended).toEqual([7, null]);
    await engine.removeContainer(id, stepTimeout());
  });

  test('keeps a container exited and records the error when it fails to start again', async () => {
    const Mounts = [{ Type: 'bind', Source: join(fixture.directories.root, 'program'), Target: '/program' }] as const;
    writeFileSync(join(fixture.directories.root, 'program'), '#!/bin/sh\nexit 3\n', { mode: 0o755 });
    const create = { Image: 'busybox', Cmd: ['/program'], HostConfig: { Mounts } };
    const id = await engine.createContainer(uniqueName(), create, { signal: stepTimeout() });
    await engine.startContainer(id, stepTimeout());
    expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(3);
    const ended = (await engine.inspectContainer(id, stepTimeout()))?.State;
    chmodSync(join(fixture.directories.root, 'program'), 0o644);
    await expect(engine.startContainer(id, stepTimeout())).rejects.toThrow('permission denied');
    expect((await engine.inspectContainer(id, stepTimeout()))?.State).toEqual({
      ...ended,
      ExitCode: 126,
      Error: expect.stringContaining('permission denied'),
    });
    await engine.removeContainer(id, stepTimeout());
  });

  test('reserves a name until its container is removed', async () => {
    const create = { Image: 'busybox' };
    const id = await engine.createContainer('taken', create, { signal: stepTimeout() });
    await expect(engine.createContainer('taken', create, { signal: stepTimeout() })).rejects.toMatchObject({
      code: 'container-name-taken',
    });
    await engine.removeContainer(id, stepTimeout());
    await engine.removeContainer(
      await engine.createContainer('taken', create, { signal: stepTimeout() }),
      stepTimeout(),
    );
  });

  test('rejects an unknown image, an invalid name, a missing command or an unsupported field without creating a container', async () => {
    const before = engine.listContainerSummaries({ all: true, filters: {} }).length;
    const options = { signal: stepTimeout() };
    await expect(engine.createContainer('n1', { Image: 'none' }, options)).rejects.toMatchObject({
      code: 'image-unknown',
    });
    await expect(engine.createContainer('!', { Image: 'busybox' }, options)).rejects.toMatchObject({
      code: 'container-name-invalid',
    });
    await expect(
      engine.createContainer('n2', { Image: 'busybox', Entrypoint: [''], Cmd: [] }, options),
    ).rejects.toMatchObject({ code: 'container-no-command' });
    await expect(
      engine.createContainer('n3', { Image: 'busybox', HostConfig: { Isolation: 'hyperv' } }, options),
    ).rejects.toMatchObject({
      code: 'container-field-unsupported',
      message: expect.stringContaining('HostConfig.Isolation'),
    });
    expect(engine.listContainerSummaries({ all: true, filters: {} })).toHaveLength(before);
  });

  test('reports exit code 127 and the error for a nonexistent command, and stays in the created state', async () => {
    const id = await engine.createContainer(
      uniqueName(),
      { Image: 'busybox', Cmd: ['/no/such'] },
      { signal: stepTimeout() },
    );
    await expect(engine.startContainer(id, stepTimeout())).rejects.toThrow(/no such file or directory/);
    const state = (await engine.inspectContainer(id, stepTimeout()))?.State;
    expect(state).toMatchObject({ Status: 'created', ExitCode: 127 });
    expect(state?.Error).toBe(
      'failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: ' +
        'exec: "/no/such": stat /no/such: no such file or directory: unknown',
    );
    await engine.removeContainer(id, stepTimeout());
  });

  test('leaves no process running when a start cannot be persisted, and the next start succeeds', async () => {
    const id = await engine.createContainer(
      uniqueName(),
      { Image: 'busybox', Cmd: ['sleep', '60'] },
      { signal: stepTimeout() },
    );
    const bundle = join(fixture.directories.root, 'state/containers', id);
    // Once the monitor has started, make writes of the record fail by creating a directory at its temporary path.
    const tempPath = join(bundle, '.container.json.new');
    const watcher = watch(bundle, (_event, name) => {
      if (name === 'conmon.pid' && !existsSync(tempPath)) mkdirSync(tempPath);
    });
    try {
      await expect(engine.startContainer(id, stepTimeout())).rejects.toMatchObject({ code: 'engine-files-failed' });
    } finally {
      watcher.close();
    }
    expect((await engine.inspectContainer(id, stepTimeout()))?.State).toMatchObject({
      Status: 'created',
      Running: false,
    });
    expect(await findByArgument(id)).toEqual([]);
    rmSync(tempPath, { recursive: true });
    await engine.startContainer(id, stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.Running).toBe(true);
    await engine.removeContainer(id, stepTimeout());
  });

  test('sends the stop signal first and SIGKILL after the grace period', async () => {
    const trap = (signal: string, code: number): string[] => [
      'sh',
      '-c',
      `trap 'exit ${code}' ${signal}; echo ready; while :; do sleep 0.05; done`,
    ];
    const graceful = await startLongRunning(engine, { Cmd: trap('USR1', 33), StopSignal: 'SIGUSR1' });
    await waitForLogLine(graceful, 'ready');
    await engine.stopContainer(graceful, 10_000, stepTimeout());
    expect((await engine.inspectContainer(graceful, stepTimeout()))?.State.ExitCode).toBe(33);
    await engine.stopContainer(graceful, 10_000, stepTimeout());
    const stubborn = await startLongRunning(engine, {
      Cmd: ['sh', '-c', "trap '' TERM; echo ready; while :; do sleep 0.05; done"],
    });
    await waitForLogLine(stubborn, 'ready');
    const startedAt = Date.now();
    await engine.stopContainer(stubborn, 200, stepTimeout());
    expect(Date.now() - startedAt).toBeGreaterThanOrEqual(200);
    expect((await engine.inspectContainer(stubborn, stepTimeout()))?.State.ExitCode).toBe(137);
    for (const id of [graceful, stubborn]) await engine.removeContainer(id, stepTimeout());
  });

  test('kills a container whose cgroup was frozen externally', async () => {
    const id = await startLongRunning(engine);
    const group = `${fixture.directories.cgroupParent}/${id}`;
    const freezer = `/sys/fs/cgroup/freezer/${group}/freezer.state`;
    if (existsSync(freezer)) writeFileSync(freezer, 'FROZEN');
    else writeFileSync(`/sys/fs/cgroup/${group}/cgroup.freeze`, '1');
    await engine.stopContainer(id, 0, stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.ExitCode).toBe(137);
    await engine.removeContainer(id, stepTimeout());
  });

  test('sends a numeric signal, and rejects an invalid signal or a stopped container', async () => {
    const id = await startLongRunning(engine);
    await engine.killContainer(id, '9');
    expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(137);
    await expect(engine.killContainer(id, 'KILL')).rejects.toMatchObject({ code: 'container-not-running' });
    await engine.startContainer(id, stepTimeout());
    await expect(engine.killContainer(id, 'NOPE')).rejects.toMatchObject({ code: 'container-signal-invalid' });
    await engine.removeContainer(id, stepTimeout());
  });

  test('emits "listening" and then the lifecycle events in order', async () => {
    const stop = new AbortController();
    const events = engine.watch(stop.signal)[Symbol.asyncIterator]();
    expect((await events.next()).value).toBe('listening');
    const messages: string[] = [];
    const unsubscribe = engine.subscribe(({ Action }) => messages.push(Action));
    await runShell(engine, 'exit 3', { Labels: { mine: 'yes' } });
    const seen: ContainerEvent[] = [];
    while (seen.at(-1)?.kind !== 'removed') seen.push((await events.next()).value as ContainerEvent);
    expect(seen.map(({ kind }) => kind)).toEqual(['created', 'started', 'died', 'removed']);
    expect(seen.every(({ labels }) => labels.mine === 'yes')).toBe(true);
    expect(messages).toEqual(['create', 'start', 'die', 'destroy']);
    unsubscribe();
    stop.abort();
  });
});

/** Waits until the container's output contains `text`. */
async function waitForLogLine(id: Awaited<ReturnType<typeof startLongRunning>>, text: string): Promise<void> {
  for await (const { bytes } of eachRecord(
    engine.logs(id, { stdout: true, stderr: true, follow: true }, stepTimeout()),
  ))
    if (Buffer.from(bytes).toString().includes(text)) return;
  throw new Error(`the container exited without writing ${text}`);
}

describe('container configuration', () => {
  test('applies the environment, working directory, user and groups', async () => {
    const { stdout } = await runShell(engine, 'env; pwd; id', { Image: 'with-user', Env: ['A=b', 'FROM_IMAGE=no'] });
    expect(stdout.split('\n')).toEqual(
      expect.arrayContaining([
        'PATH=/bin',
        'FROM_IMAGE=no',
        'A=b',
        'HOME=/home/app',
        '/home/app/work',
        'uid=1000(app) gid=1001(appgroup) groups=10(wheel),1001(appgroup),2000(extra)',
      ]),
    );
    const numericUser = await runShell(engine, 'id; cat /proc/self/status | grep CapEff', {
      User: '77:88',
      HostConfig: { GroupAdd: ['extra', '99'] },
    });
    expect(numericUser.stdout).toMatch(/uid=77 gid=88 groups=88,99,2000\(extra\)/);
    expect(numericUser.stdout).toMatch(/CapEff:\s+0000000000000000/);
    await expect(runShell(engine, 'true', { User: 'nobody-here' })).rejects.toMatchObject({
      code: 'container-user-unknown',
    });
  });

  test('sets the hostname and writes /etc/hostname, /etc/hosts and /etc/resolv.conf', async () => {
    const { stdout } = await runShell(engine, 'hostname; cat /etc/hostname /etc/hosts /etc/resolv.conf', {
      Hostname: 'bee',
      HostConfig: {
        ExtraHosts: ['db:10.1.2.3'],
        Dns: ['9.9.9.9'],
        DnsSearch: ['hive.example'],
        DnsOptions: ['ndots:2'],
      },
    });
    expect(stdout).toMatch(/^bee\nbee\n/);
    for (const line of [
      '10.1.2.3\tdb',
      '127.0.0.1\tlocalhost',
      'nameserver 9.9.9.9',
      'search hive.example',
      'options ndots:2',
    ])
      expect(stdout).toContain(`${line}\n`);
  });

  test('merges the layers into one root file system, applies whiteouts and supports a read-only root', async () => {
    const { stdout } = await runShell(
      engine,
      'test -e /hidden && echo bad; cat /shown /data/seed; touch /x && echo writable',
    );
    expect(stdout).toBe('shown\nfrom the image\nwritable\n');
    const readOnly = await runShell(engine, 'touch /x || echo fixed; touch /scratch/x && echo scratch', {
      HostConfig: { ReadonlyRootfs: true, Tmpfs: { '/scratch': 'size=1m,mode=700' } },
    });
    expect(readOnly.stdout).toBe('fixed\nscratch\n');
  });

  test('applies memory, CPU and PID limits', async () => {
    const script =
      'cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/cpu/cpu.cfs_quota_us /sys/fs/cgroup/pids/pids.max 2>/dev/null || cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max /sys/fs/cgroup/pids.max';
    // With cgroup v2, cpu.max contains the period after the quota.
    const { stdout } = await runShell(engine, script, {
      HostConfig: { Memory: 33_554_432, NanoCpus: 500_000_000, PidsLimit: 50 },
    });
    expect(stdout.replace('50000 100000', '50000').trim().split('\n')).toEqual(['33554432', '50000', '50']);
  });

  test('reports OOMKilled when a container exceeds its memory limit', async () => {
    const id = await startLongRunning(engine, {
      Cmd: ['sh', '-c', 'head -c 60m /dev/zero | tail'],
      HostConfig: { Memory: 16_777_216, MemorySwap: 16_777_216 },
    });
    await engine.waitContainer(id, 'not-running', stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.OOMKilled).toBe(true);
    await engine.removeContainer(id, stepTimeout());
  });

  test('does not report OOMKilled for a container that was killed after a child had run out of memory', async () => {
    const id = await startLongRunning(engine, {
      Cmd: ['sh', '-c', 'head -c 60m /dev/zero | tail; echo $?; sleep 999'],
      HostConfig: { Memory: 16_777_216, MemorySwap: 16_777_216 },
    });
    await expect.poll(async () => (await readOutput(engine, id)).stdout).toBe('137\n');
    await engine.killContainer(id, 'KILL');
    await engine.waitContainer(id, 'not-running', stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State).toMatchObject({
      ExitCode: 137,
      OOMKilled: false,
    });
    await engine.removeContainer(id, stepTimeout());
  });

  test("rejects a ulimit above the host's ceiling, and uses the ceiling for an unlimited nofile", async () => {
    const showLimit = (Hard: number) =>
      runShell(engine, 'grep "open files" /proc/self/limits', {
        HostConfig: { Ulimits: [{ Name: 'nofile', Soft: 100, Hard }] },
      });
    await expect(showLimit(2 ** 40)).rejects.toThrow('this node allows at most');
    expect((await showLimit(-1)).stdout).toMatch(/Max open files\s+100\s+\d+/);
  });

  test('runs init as PID 1, which forwards signals', async () => {
    const { stdout } = await runShell(engine, 'cat /proc/1/cmdline | head -c 40', { HostConfig: { Init: true } });
    expect(stdout).toContain('/sbin/docker-init');
    const id = await startLongRunning(engine, { HostConfig: { Init: true } });
    await engine.stopContainer(id, 20_000, stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.ExitCode).toBe(143);
    await engine.removeContainer(id, stepTimeout());
  });

  test('applies namespaced sysctls and rejects all others', async () => {
    const { stdout } = await runShell(
      engine,
      'cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/sys/kernel/msgmax',
      {
        HostConfig: { Sysctls: { 'kernel.msgmax': '4321' } },
      },
    );
    expect(stdout).toBe('0\n4321\n');
    await expect(runShell(engine, 'true', { HostConfig: { Sysctls: { 'kernel.panic': '1' } } })).rejects.toMatchObject({
      code: 'container-sysctl-invalid',
    });
  });
});

describe('mounts', () => {
  test('supports read-write and read-only bind mounts, and rejects a missing source', async () => {
    const source = join(fixture.directories.root, 'source');
    mkdirSync(source, { recursive: true });
    writeFileSync(join(source, 'given'), 'given\n');
    const mount = { Type: 'bind', Source: source, Target: '/mnt' } as const;
    const written = await runShell(engine, 'cat /mnt/given; echo back >/mnt/back', { HostConfig: { Mounts: [mount] } });
    expect(written.stdout).toBe('given\n');
    expect(readFileSync(join(source, 'back'), 'utf8')).toBe('back\n');
    const readOnly = await runShell(engine, 'touch /mnt/x || echo fixed', {
      HostConfig: { Mounts: [{ ...mount, ReadOnly: true }] },
    });
    expect(readOnly.stdout).toBe('fixed\n');
    await expect(
      runShell(engine, 'true', { HostConfig: { Mounts: [{ ...mount, Source: '/no/such/source' }] } }),
    ).rejects.toThrow('invalid mount config for type "bind": bind source path does not exist: /no/such/source');
    rmSync(source, { recursive: true });
  });

  test('populates a named volume from the image once and keeps it after its containers are removed', async () => {
    const volume = { Type: 'volume', Source: 'keep', Target: '/data' } as const;
    const first = await runShell(engine, 'cat /data/seed /data/sub/deep; echo mine >/data/seed', {
      HostConfig: { Mounts: [volume] },
    });
    expect(first.stdout).toBe('from the image\ndeep\n');
    const second = await runShell(engine, 'cat /data/seed', { HostConfig: { Binds: ['keep:/data:ro'] } });
    expect(second.stdout).toBe('mine\n');
  });

  test("creates the image's volumes as anonymous volumes and removes them with the container", async () => {
    const id = await startLongRunning(engine, { Image: 'with-volume' });
    const { Mounts } = (await engine.inspectContainer(id, stepTimeout())) as unknown as {
      Mounts: ReadonlyArray<{ Type: string; Source: string; Destination: string }>;
    };
    expect(Mounts).toMatchObject([{ Type: 'volume', Destination: '/data' }]);
    const source = Mounts[0]?.Source ?? '';
    expect(readFileSync(join(source, 'seed'), 'utf8')).toBe('from the image\n');
    await engine.removeContainer(id, stepTimeout());
    expect(existsSync(source)).toBe(false);
  });
});

describe('network namespaces', () => {
  test('refuses to start a container whose namespace was removed, and keeps its last exit status', async () => {
    const name = `ruche-gone-${process.pid}`;
    const namespaces = new NetworkNamespaces(kernelNetlink());
    const path = await namespaces.create(name);
    try {
      const body = { Image: 'busybox', Cmd: ['sh', '-c', 'exit 5'] };
      const id = await engine.createContainer(uniqueName(), body, { networkNamespace: path, signal: stepTimeout() });
      await engine.startContainer(id, stepTimeout());
      expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(5);
      await namespaces.remove(name);
      await expect(engine.startContainer(id, stepTimeout())).rejects.toMatchObject({
        code: 'container-network-removed',
      });
      expect((await engine.inspectContainer(id, stepTimeout()))?.State).toMatchObject({
        Status: 'exited',
        ExitCode: 5,
      });
      await engine.removeContainer(id, stepTimeout());
    } finally {
      await namespaces.remove(name);
    }
  });

  test('joins the specified namespace or creates a private one, with loopback up in both cases', async () => {
    const name = `ruche-embedded-${process.pid}`;
    const namespaces = new NetworkNamespaces(kernelNetlink());
    const path = await namespaces.create(name);
    try {
      const { dev, ino } = statSync(path);
      expect(await namespaces.create(name)).toBe(path);
      expect(statSync(path)).toMatchObject({ dev, ino });
      const inside = await runShell(engine, 'readlink /proc/self/ns/net; ip -o link', {}, { networkNamespace: path });
      const again = await runShell(engine, 'readlink /proc/self/ns/net', {}, { networkNamespace: path });
      expect(inside.stdout.split('\n')[0]).toBe(again.stdout.trim());
      expect(inside.stdout).toMatch(/lo: <LOOPBACK,UP,LOWER_UP>/);
    } finally {
      await namespaces.remove(name);
      await namespaces.remove(name);
    }
    const privateNamespace = await runShell(engine, 'ip -o link');
    expect(privateNamespace.stdout).toMatch(/lo: <LOOPBACK,UP,LOWER_UP>/);
  });
});

describe('listing', () => {
  test('returns the format and supports the filters of docker ps', async () => {
    const running = await startLongRunning(engine, { Labels: { tier: 'web', x: '1' } });
    const created = await engine.createContainer(
      'just-created',
      { Image: 'busybox', Labels: { tier: 'web' } },
      { signal: stepTimeout() },
    );
    const ids = (all: boolean, filters: Record<string, string[]>): unknown[] =>
      engine.listContainerSummaries({ all, filters }).map(({ Id }) => Id);
    expect(ids(false, { label: ['tier=web'] })).toEqual([running]);
    expect(ids(true, { label: ['tier=web'] })).toEqual([created, running]);
    expect(ids(true, { label: ['tier', 'x=1'] })).toEqual([running]);
    expect(ids(false, { status: ['created'], name: ['just-'] })).toEqual([created]);
    expect(ids(true, { id: [running.slice(0, 12)] })).toEqual([running]);
    expect(ids(true, { since: [running] })).toEqual([created]);
    expect(() => ids(true, { nonsense: ['1'] })).toThrow("Invalid filter 'nonsense'");
    expect(engine.listContainerSummaries({ all: false, filters: { id: [running] } })).toMatchObject([
      {
        Image: 'busybox',
        Command: 'sleep 1000',
        State: 'running',
        Status: expect.stringMatching(/^Up /),
        Labels: { origin: 'image', tier: 'web' },
      },
    ]);
    expect((await engine.listContainers('tier=web', stepTimeout())).map(({ Id }) => Id).sort()).toEqual(
      [created, running].sort(),
    );
    const stats = await engine.containerStats(running);
    expect(stats).toMatchObject({
      id: running,
      memory_stats: { usage: expect.any(Number) },
      pids_stats: { current: 1 },
    });
    for (const id of [running, created]) await engine.removeContainer(id, stepTimeout());
  });
});
