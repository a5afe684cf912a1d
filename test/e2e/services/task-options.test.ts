import { spawn } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ContainerSpec, Mount, TaskSpec } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { dockerdMajor } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { mergeTasks, type OptionFixtures, optionEffects } from '../../support/task-options.ts';

interface TaskStatus {
  readonly State: string;
  readonly Err?: string;
  readonly ContainerStatus?: { readonly ContainerID: string };
}

const START_TIMEOUT_MS = 120_000;
const base: TaskSpec = {
  ContainerSpec: { Image: 'busybox:latest', StopGracePeriod: 0 },
  RestartPolicy: { Condition: 'none' },
};
/** The table without real fixtures, for the test titles. */
const table = optionEffects({ directory: '', secretId: '', configId: '' });
const dockerMajor = await dockerdMajor();

describe.each(engineKinds)('task options on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  let network: NetworkNamespace;
  let fixtures: OptionFixtures;
  let directory: string;

  const api = (method: string, path: string, body?: unknown) => apiCallOk(fixture.daemon.socket, method, path, body);
  const docker = (...args: readonly string[]) => fixture.daemon.dockerOk(args);
  const create = (Name: string, task: TaskSpec, rest: object = {}) => {
    const Args = task.ContainerSpec?.Args === undefined ? ['sleep', '86400'] : [];
    return api('POST', '/services/create', {
      Name,
      TaskTemplate: mergeTasks(base, { ContainerSpec: { Args } }, task),
      ...rest,
    });
  };
  const waitForTask = (name: string, predicate: (status: TaskStatus) => boolean) => {
    const path = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [name] }))}`;
    const probe = async () =>
      ((await api('GET', path)) as { Status: TaskStatus }[]).map(({ Status }) => Status).find(predicate);
    return waitFor(`a task of ${name} reaches the expected state`, probe, START_TIMEOUT_MS);
  };
  const outcome = (name: string) => waitForTask(name, ({ State }) => /running|rejected|failed|complete/.test(State));
  /** Creates a service and returns the ID of its running container. */
  const start = async (name: string, task: TaskSpec, rest?: object) => {
    await create(name, task, rest);
    const { State, Err, ContainerStatus } = await outcome(name);
    expect(`${State} ${Err ?? ''}`).toBe('running ');
    return ContainerStatus?.ContainerID ?? '';
  };
  /** Creates a service and returns its task's error. */
  const errorOf = async (name: string, ContainerSpec: ContainerSpec) => {
    await create(name, { ContainerSpec });
    return (await outcome(name)).Err;
  };
  const inside = async (id: string, script: string) => {
    const { stdout } = await fixture.daemon.docker(['exec', id, 'sh', '-c', script]);
    return stdout.trim().replaceAll(/\s+/g, ' ');
  };
  const mountTmpfs = async (path: string, propagation: string) => {
    await mkdir(path, { recursive: true });
    await succeed('mount', ['-t', 'tmpfs', `--make-${propagation}`, 'options', path]);
  };

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-options-'));
    await mountTmpfs(directory, 'private');
    const data = join(directory, 'data');
    await mountTmpfs(join(data, 'sub'), 'private');
    await writeFile(join(data, 'file'), 'file\n');
    await writeFile(join(data, 'sub/inner'), 'inner\n');
    // The daemon's state is on this mount too, as on a host whose root file system is shared.
    await mountTmpfs(join(directory, 'shared'), 'shared');
    await mkdir(join(directory, 'shared/daemon'));
    network = await NetworkNamespace.create();
    const configuration = { nodeGenericResources: ['gpu=a', 'gpu=b'] };
    fixture = await createDaemonFixture(engine, {
      network,
      configuration,
      directory: join(directory, 'shared/daemon'),
    });
    await fixture.daemon.initSwarm();
    const createPayload = async (kind: string, Name: string) =>
      ((await api('POST', `/${kind}s/create`, { Name, Data: btoa(kind) })) as { ID: string }).ID;
    fixtures = {
      directory: data,
      secretId: await createPayload('secret', 'key'),
      configId: await createPayload('config', 'site'),
    };
  });
  afterAll(async () => {
    try {
      await fixture?.dispose();
    } finally {
      await succeed('umount', ['--lazy', directory]);
      await rm(directory, { recursive: true });
    }
  });

  describe.each(Object.entries(table))('%s', (name, effects) => {
    const isTooNew = ({ needsDocker }: (typeof effects)[number]) =>
      engine === 'docker' && (needsDocker?.major ?? 0) > dockerMajor;
    let id: string;
    beforeAll(async () => {
      const supported = (optionEffects(fixtures)[name] ?? []).filter((effect) => !isTooNew(effect));
      if (supported.length > 0) id = await start(name, mergeTasks(...supported.map(({ task }) => task)));
    });

    for (const [index, effect] of effects.entries()) {
      const { title, script, expected, needsDocker } = effect;
      if (isTooNew(effect))
        test(`reports on the task that the engine is too old for ${title}`, async () => {
          const spec = optionEffects(fixtures)[name]?.[index]?.task.ContainerSpec ?? {};
          expect(await errorOf(`${name}-${index}`, spec)).toContain(`${needsDocker?.field} requires Docker Engine API`);
        });
      else
        test(`applies ${title}`, async () => {
          const output = await inside(id, script);
          if (typeof expected === 'string') expect(output).toBe(expected);
          else expect(output).toMatch(expected);
        });
    }
  });

  test("a task without a limit cannot take most of its node's process IDs", async () => {
    const id = await start('default-pids', {});
    const limit = Number(await inside(id, 'cd /sys/fs/cgroup; cat pids/pids.max || cat pids.max'));
    expect(limit).toBeGreaterThanOrEqual(1_024);
    expect(limit).toBeLessThanOrEqual(Number(await readFile('/proc/sys/kernel/pid_max', 'utf8')) / 4);
  });

  test('labels the container and its volume', async () => {
    const Mounts: Mount[] = [
      {
        Type: 'volume',
        Source: 'v-{{.Task.Slot}}',
        Target: '/v',
        VolumeOptions: { Labels: { of: '{{.Service.Name}}' } },
      },
    ];
    const id = await start('labels', { ContainerSpec: { Labels: { a: 'b' }, Mounts } });
    expect(await api('GET', `/containers/${id}/json`)).toMatchObject({
      Config: { Labels: { a: 'b' }, Image: 'busybox:latest' },
    });
    expect(await api('GET', '/volumes/v-1')).toMatchObject({ Labels: { of: 'labels' } });
  });

  test('sends the stop signal and waits for the grace period', async () => {
    const Args = ['sh', '-c', 'trap "sleep 1; echo USR1 >/out/signal; exit" USR1; touch /ready; sleep 86400 & wait'];
    const Mounts: Mount[] = [{ Type: 'bind', Source: fixtures.directory, Target: '/out' }];
    const id = await start('stop', { ContainerSpec: { Args, Mounts, StopSignal: 'SIGUSR1', StopGracePeriod: 100e9 } });
    await expect.poll(() => inside(id, 'ls /ready')).toBe('/ready');
    await api('DELETE', '/services/stop');
    await expect.poll(() => readFile(join(fixtures.directory, 'signal'), 'utf8').catch(() => '')).toBe('USR1\n');
  });

  test('fails a task after the configured number of health checks time out', async () => {
    const Healthcheck = { Test: ['CMD', 'sleep', '100'], Interval: 1e8, Timeout: 2e8, Retries: 1 };
    expect(await errorOf('unhealthy', { Healthcheck })).toContain('unhealthy container');
  });

  test('resolves host-gateway to an address of the node on every kind of network', async () => {
    const [program = '', ...args] = [
      ...network.nsenterPrefix,
      'busybox',
      'httpd',
      '-f',
      '-p',
      '8123',
      '-h',
      fixtures.directory,
    ];
    const server = spawn(program, args, { stdio: 'ignore' });
    onTestFinished(() => void server.kill());
    await api('POST', '/networks/create', { Name: 'overlay', Driver: 'overlay' });
    const ContainerSpec = { Hosts: ['host-gateway host.docker.internal'] };
    const published = { EndpointSpec: { Ports: [{ TargetPort: 80 }] } };
    const kinds = {
      none: [[], {}],
      overlay: [[{ Target: 'overlay' }], {}],
      ingress: [[], published],
      both: [[{ Target: 'overlay' }], published],
      host: [[{ Target: 'host' }], {}],
    } as const;
    const fetchFile = async ([kind, [Networks, rest]]: [string, (typeof kinds)[keyof typeof kinds]]) => {
      const id = await start(`gateway-${kind}`, { ContainerSpec, Networks }, rest);
      const script = 'printf "GET /file HTTP/1.0\\r\\n\\r\\n" | nc -w 20 host.docker.internal 8123 | tail -n 1';
      return [kind, await inside(id, script)];
    };
    expect(await Promise.all(Object.entries(kinds).map(fetchFile))).toEqual(
      Object.keys(kinds).map((kind) => [kind, 'file']),
    );
  });

  test('propagates mounts in the directions that the bind propagation selects', async () => {
    const Source = join(directory, 'shared/source');
    await mkdir(join(Source, 'out'), { recursive: true });
    const Mounts = (['rshared', 'rslave', 'rprivate'] as const).map(
      (Propagation): Mount => ({ Type: 'bind', Source, Target: `/${Propagation}`, BindOptions: { Propagation } }),
    );
    const Privileges = { AppArmor: { Mode: 'disabled' } } as const;
    const id = await start('propagation', { ContainerSpec: { Mounts, Privileges, CapabilityAdd: ['SYS_ADMIN'] } });
    await mountTmpfs(join(Source, 'in'), 'shared');
    await writeFile(join(Source, 'in/file'), '');
    expect(await inside(id, 'ls /r*/in/file')).toBe('/rshared/in/file /rslave/in/file');
    await inside(id, 'mount -t tmpfs hidden /rslave/out; mount -t tmpfs visible /rshared/out');
    const hostMounts = (await readFile('/proc/self/mounts', 'utf8')).split('\n').map((line) => line.split(' '));
    const mountsBelow = (parent: string) =>
      hostMounts.filter(([, path]) => path?.startsWith(parent)).map(([source]) => source);
    expect(mountsBelow(join(Source, 'out'))).toEqual(['visible']);
    expect(mountsBelow(join(fixture.daemon.directory, 'state/engine/containers'))).toEqual([]);
  });

  test('reports on the task what the node cannot provide', async () => {
    const bind = (Source: string, Propagation: 'rshared' | 'rslave' | 'rprivate'): ContainerSpec => ({
      Mounts: [{ Type: 'bind', Source, Target: '/x', BindOptions: { Propagation } }],
    });
    const cases: ReadonlyArray<readonly [ContainerSpec, string | RegExp]> = [
      [bind(fixtures.directory, 'rshared'), 'is not a shared mount'],
      [bind(fixtures.directory, 'rslave'), 'is not a shared or slave mount'],
      [bind('/no/such/path', 'rprivate'), 'bind source path does not exist'],
      [{ Mounts: [{ Type: 'volume', Source: 'vol', Target: '/x', VolumeOptions: { Subpath: 'a' } }] }, /subpath/i],
      [{ Privileges: { SELinuxContext: { User: 'u', Role: 'r', Type: 't', Level: 's0' } } }, 'SELinux labels cannot'],
      [{ Ulimits: [{ Name: 'nofile', Soft: 1, Hard: 2 ** 40 }] }, /ulimit nofile|rlimit/],
      [{ User: 'unknown' }, 'unable to find user unknown'],
    ];
    const errors = await Promise.all(cases.map(([spec], index) => errorOf(`unavailable-${index}`, spec)));
    expect(errors).toEqual(cases.map(([, expected]) => expect.stringMatching(expected)));
  });

  test('rejects a network sysctl on the host network when the service is created', async () => {
    const task = { ContainerSpec: { Sysctls: { 'net.core.somaxconn': '1' } }, Networks: [{ Target: 'host' }] };
    await expect(create('host-sysctl', task)).rejects.toThrow('cannot be set on the host network');
  });

  test('rejects a task whose volume exists with other driver options', async () => {
    const withDevice = (device: string): ContainerSpec => ({
      Mounts: [
        {
          Type: 'volume',
          Source: 'store',
          Target: '/data',
          VolumeOptions: { DriverConfig: { Options: { type: 'none', o: 'bind', device } } },
        },
      ],
    });
    await start('first', { ContainerSpec: withDevice(fixtures.directory) });
    await start('same', { ContainerSpec: withDevice(fixtures.directory) });
    expect(await errorOf('other', withDevice(join(fixtures.directory, 'sub')))).toContain(
      'volume store already exists on this node with different driver options (device)',
    );
    const { Version, Spec } = (await api('GET', '/services/same')) as { Version: { Index: number }; Spec: object };
    const changed = { ...Spec, TaskTemplate: mergeTasks(base, { ContainerSpec: withDevice('/elsewhere') }) };
    expect(await api('POST', `/services/same/update?version=${Version.Index}`, changed)).toEqual({
      Warnings: [expect.stringContaining('driver options of volume store changed')],
    });
  });

  test('adds the attributes that log options select, also without a driver name', async () => {
    const Options = { tag: '{{.ImageName}} x', labels: 'team', 'env-regex': '^STAGE', mode: 'non-blocking' };
    const Args = ['sh', '-c', 'echo hello; sleep 86400'];
    const id = await start('attributes', {
      ContainerSpec: { Args, Labels: { team: 'a' }, Env: ['STAGE=b'] },
      LogDriver: { Options },
    });
    const line = 'STAGE=b,tag=busybox%3Alatest+x,team=a hello';
    await expect.poll(() => docker('logs', '--details', id)).toBe(line);
    expect(await api('GET', '/services/attributes/logs?stdout=1&details=1')).toContain(`,${line}`);
    expect(await docker('service', 'logs', '--raw', 'attributes')).toBe('hello');
  });

  test.each([
    ['local', {}],
    ['json-file', { compress: 'true' }],
  ])('rotates and compresses the logs of the %s driver', async (Name, options) => {
    // The pauses keep the engine from skipping files on a busy host.
    const Args = ['sh', '-c', 'for i in $(seq 12); do seq "$i"0000 "$i"0499; sleep 0.1; done; echo end; sleep 86400'];
    const LogDriver = { Name, Options: { 'max-size': '32k', 'max-file': '3', ...options } };
    const id = await start(Name, { ContainerSpec: { Args }, LogDriver });
    expect(await api('GET', `/containers/${id}/json`)).toMatchObject({ HostConfig: { LogConfig: { Type: Name } } });
    const state = fixture.dockerd?.directory ?? fixture.daemon.directory;
    await expect.poll(() => docker('logs', '--tail', '1', id)).toBe('end');
    await expect.poll(async () => (await succeed('find', [state, '-path', `*${id}*.gz`])).split('\n')).toHaveLength(2);
    const lines = (await docker('service', 'logs', '--raw', Name)).split('\n');
    expect(lines.length).toBeGreaterThan(500);
    expect(lines).not.toContain('10000');
    expect(lines.slice(-2)).toEqual(['120499', 'end']);
  });

  test('keeps no logs with the driver none', async () => {
    const id = await start('none', { LogDriver: { Name: 'none' } });
    expect((await fixture.daemon.docker(['logs', id])).stderr).toContain('does not support reading');
  });

  test("schedules a task only if the node's engine has its log driver", async () => {
    const socket = join(directory, 'syslog.sock');
    const listen = `require('net').createServer((c) => c.pipe(process.stdout)).listen(${JSON.stringify(socket)}, () => console.log('up'))`;
    const server = spawn(process.execPath, ['-e', listen]);
    onTestFinished(() => void server.kill());
    let received = '';
    server.stdout.on('data', (chunk) => {
      received += chunk;
    });
    await expect.poll(() => received).toContain('up');
    const LogDriver = { Name: 'syslog', Options: { 'syslog-address': `unix://${socket}`, tag: 'shipped' } };
    const response = await create('syslog', { ContainerSpec: { Args: ['echo', 'hello'] }, LogDriver });
    expect(response).toMatchObject({ Warnings: null });
    await expect.poll(() => received, { timeout: START_TIMEOUT_MS }).toMatch(/shipped\[\d+\]: hello/);
    expect(await create('loki', { LogDriver: { Name: 'loki' } })).toMatchObject({
      Warnings: [expect.stringContaining('no node has the log driver loki')],
    });
    expect((await waitForTask('loki', ({ Err }) => Err !== undefined)).Err).toContain('missing plugin');
  });
});
