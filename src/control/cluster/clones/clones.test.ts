import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { job, service } from '../../../../test/support/control/stack-world.ts';
import {
  type CloneResult,
  cloneId,
  findExcludedOptions,
  Permissions,
  parentStackOf,
  previewOfObjectName,
  type RevisionRecord,
  type RevisionService,
} from '../../../model/index.ts';
import { backupWarnings } from '../../../status/backups.ts';
import { drillProblems } from '../../../status/clones.ts';
import type { JobOutcome } from '../../runtime/leader-job.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { admitPreview } from '../../stacks/deployment/index.ts';
import { findOperation } from '../../volumes/records/index.ts';
import { drillStateOf } from './drill-schedule.ts';
import { cloneAdmissionJob, parseCheckOutput, wrapCheck } from './jobs.ts';
import { cloneCreation } from './records.ts';
import { Sealer } from './seal.ts';
import { nameInRelease, nameOfService, releaseAt, revisionAt, runningRelease, withDependencies } from './selection.ts';
import { isSameFailure } from './verdict.ts';

const CLONE = 'shop--clone-0a1b2c';

function seal(service: object, top: object = {}, files: Record<string, string> = {}) {
  const world = new ComposeWorld();
  world.up({ db: service }, { top, files });
  const release = runningRelease(world.view, 'shop');
  const sealer = new Sealer(world.view, CLONE, 'shop');
  const [sealed = expect.unreachable()] = release.content.Services.map((each) => sealer.seal(release, each, false));
  return { ...sealed, ...sealer.objects };
}

describe('the seal', () => {
  test('leaves a service nothing that it shares with its stack, or that reaches outside', () => {
    const labels = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', 'traefik.enable': 'true' };
    const { Spec, Networks, Payloads } = seal(
      {
        ports: ['0.0.0.0:8080:81'],
        dns: ['192.0.2.1'],
        volumes: ['data:/data'],
        secrets: ['key'],
        container_name: 'database',
        logging: { driver: 'gelf', options: { 'gelf-address': 'udp://192.0.2.1:12201' } },
        deploy: { labels, resources: { reservations: { memory: '10m' }, limits: { memory: '2g' } } },
      },
      { secrets: { key: { file: './key' } } },
      { key: 'password' },
    );
    expect(findExcludedOptions(Spec)).toEqual([]);
    expect(JSON.stringify(Spec)).not.toMatch(
      /shop\.test|192\.0\.2|shop_data|shop_key|container-name|Ports|Reservations/,
    );
    expect(Spec.TaskTemplate?.Resources?.Limits?.MemoryBytes).toBe(2 * 1024 ** 3);
    const Aliases = expect.arrayContaining(['db', 'shop_db']);
    expect(Spec.TaskTemplate?.Networks).toEqual([{ Target: `${CLONE}_net1`, Aliases }]);
    expect(Networks).toMatchObject([{ Internal: true }]);
    expect(Payloads).toMatchObject([{ Kind: 'secret', Spec: { Name: `${CLONE}_1` } }]);
  });

  test.each([
    [{ volumes: ['/srv/data:/data'] }, 'mounts /srv/data, which is a path of its host'],
    [{ volumes: ['/var/run/docker.sock:/var/run/docker.sock'] }, 'mounts /var/run/docker.sock'],
    [{ network_mode: 'host' }, 'uses the network of its host'],
    [{ privileged: true }, 'is privileged'],
    [{ pid: 'host' }, 'shares the processes of its host'],
  ])('refuses %j', (service, reason) => {
    expect(() => seal(service)).toThrow(`shop_db cannot run in a clone, because it ${reason}`);
  });

  test('leaves out a host path that the service ignores', () => {
    const { Spec } = seal({ volumes: ['/srv/cache:/cache'], deploy: { labels: { 'ruche.volume.ignore': '/cache' } } });
    expect(Spec.TaskTemplate?.ContainerSpec?.Mounts).toEqual([]);
  });
});

test('only the cluster deploys a clone, and only its owner or an administrator can enter it', () => {
  expect([parentStackOf(CLONE), previewOfObjectName(`${CLONE}_db`)]).toEqual(['shop', CLONE]);
  expect(() => admitPreview(new ComposeWorld().view, CLONE)).toThrow('only the cluster can change');
  const operates = (grant: object, clones: string[] = []) =>
    new Permissions([{ Role: 'operator', ...grant }], undefined, undefined, clones).operates(CLONE);
  expect([operates({ Stack: 'shop' }, [CLONE]), operates({ Role: 'admin' })]).toEqual([true, true]);
  expect([operates({ Stack: 'shop' }), operates({}), operates({ Stack: 'blog' }, [CLONE])]).not.toContain(true);
  expect(operates({ Stack: 'shop', PreviewsOnly: true }, [CLONE])).toBe(false);
});

test('a selection has all that its services depend on, also through jobs that it skips', async () => {
  const graph = fc.array(fc.record({ edges: fc.array(fc.nat()), isJob: fc.boolean() }), { minLength: 1, maxLength: 8 });
  await fc.assert(
    fc.asyncProperty(graph, async (nodes) => {
      const edgesOf = (index: number) => (index === 0 ? [] : (nodes[index]?.edges ?? []).map((edge) => edge % index));
      const services = nodes.map(
        (_node, index): RevisionService => ({
          Spec: { Name: `${index}` },
          DependsOn: edgesOf(index).map((other) => ({ Service: `${other}`, Condition: 'healthy' })),
        }),
      );
      const reach = (index: number): number[] => [index, ...[...new Set(edgesOf(index))].flatMap(reach)];
      const isJob = (index: number | string) => nodes[Number(index)]?.isJob === true;
      const root = nodes.length - 1;
      const selected = withDependencies(services, new Set([`${root}`]), (each) => isJob(nameOfService(each)));
      const names = selected.map(nameOfService);
      expect(new Set(names.map(Number))).toEqual(new Set(reach(root).filter((index) => !isJob(index))));
      for (const [position, { DependsOn }] of selected.entries())
        for (const { Service } of DependsOn) expect(names.slice(0, position)).toContain(Service);
    }),
    { seed: 1 },
  );
});

test('data runs with the last revision that had ended by its time, and not with one that was rolled back', () => {
  const at = (minute: number) => `2027-01-01T00:0${minute}:00Z`;
  const History = (['succeeded', 'rolled-back', 'succeeded'] as const).map(
    (State, index): RevisionRecord => ({
      Number: index + 1,
      Origin: 'deploy',
      State,
      CreatedAt: at(3 * index),
      EndedAt: at(3 * index + 2),
    }),
  );
  expect([1, 2, 5, 7, 8].map((minute) => revisionAt({ History }, at(minute)))).toEqual([undefined, 1, 1, 1, 3]);
});

test('data from the middle of a release runs with that release, once a task of it could start', () => {
  const world = new ComposeWorld();
  const release = (tag: number) => [
    job('migrate', `job:${tag}`),
    service('web', `web:${tag}`, { after: { migrate: 'completed' } }),
  ];
  const imageAt = (time: string) =>
    releaseAt(world.view, 'shop', time).release.content.Services.at(-1)?.Spec.TaskTemplate?.ContainerSpec?.Image;
  world.deploy(release(1));
  world.run(1);
  world.start(release(2));
  const submitted = timeOfDay(world.view, world.now);
  world.run(2);
  const migrating = timeOfDay(world.view, world.now);
  expect([world.images.web, imageAt(submitted), imageAt(migrating)]).toEqual(['web:1', 'web:1', 'web:2']);
  expect(world.finish().State).toBe('succeeded');
  expect([imageAt(submitted), imageAt(migrating)]).toEqual(['web:1', 'web:2']);
  expect(releaseAt(world.view, 'shop', migrating).notes).toEqual([expect.stringContaining('from the middle')]);
});

test('two jobs fail in the same way only if they have one exit code, and logs that differ only in numbers', () => {
  const failure = (...Output: string[]): CloneResult => ({ Service: 'a', Kind: 'job', Stage: 'release', Output });
  expect(isSameFailure(failure('12:00 no such host'), failure('12:07 no such host'))).toBe(true);
  expect(isSameFailure(failure('duplicate key', 'exit 1'), failure('column exists', 'exit 1'))).toBe(false);
  const exited = (code: number) => ({ ...failure(), Failure: `task: non-zero exit (${code})` });
  expect([isSameFailure(exited(1), exited(1)), isSameFailure(exited(1), exited(3))]).toEqual([true, false]);
});

test.each([
  ['echo fine', { Output: ['fine'] }],
  ['printf "no newline"; false; true', { Failure: 'it exited with code 1', Output: ['no newline'] }],
  ['(sleep 0.1; echo late) & exit 3', { Failure: 'it exited with code 3', Output: ['late'] }],
])('the check `%s` has the verdict of its exit status', (command, result) => {
  const output = execFileSync('/bin/sh', ['-ec', wrapCheck(command)], { encoding: 'utf8' });
  expect(parseCheckOutput(output)).toEqual(result);
});

test('the status lists the restore into a stack, but not that into a clone', () => {
  const world = new ComposeWorld();
  world.up({ db: { volumes: ['data:/data'] } });
  world.startRestore(world.snapshot('db', 'files'));
  const stacksOfNotes = () => backupWarnings(world.view, world.now, undefined).notes.map(({ Stack }) => Stack);
  expect(stacksOfNotes()).toEqual(['shop']);
  const spec = { Name: CLONE, Stack: 'shop', Purpose: 'drill' } as const;
  world.apply([cloneCreation(world.view, { spec, hasLease: false }, world.context.now)]);
  const restore = findOperation(world.view, 'op') ?? expect.unreachable();
  world.apply([putIfUnchanged('volumeOperation', { ...restore, Spec: { ...restore.Spec, Stack: CLONE } })]);
  expect(stacksOfNotes()).toEqual([]);
});

test('a check without an exit status fails', () => {
  expect(parseCheckOutput('')).toHaveProperty('Failure');
});

describe('the status after a drill', () => {
  const db = { volumes: ['data:/data'] };

  /** Ends a drill with the outcome of listing the repository. */
  function drill(outcomeOf: JobOutcome<unknown> | ((world: ComposeWorld) => JobOutcome<unknown>), service = db) {
    const world = new ComposeWorld();
    world.up({ db: service }, { top: { 'x-ruche': { backup: '@daily' } } });
    const outcome = typeof outcomeOf === 'function' ? outcomeOf(world) : outcomeOf;
    const spec = { Name: CLONE, Stack: 'shop', Purpose: 'drill' } as const;
    world.apply([cloneCreation(world.view, { spec, hasLease: false }, world.context.now)]);
    const unused = () => expect.unreachable();
    const job = cloneAdmissionJob({ listBackups: unused, runCommand: unused, now: unused }, unused);
    world.apply([job.record(world.view, cloneId(CLONE), outcome, world.context) ?? expect.unreachable()]);
    const problems = () => drillProblems(world.view, world.context.now, undefined);
    return { world, problems, status: world.view.get('clone', cloneId(CLONE))?.Status };
  }

  test('has no problem if the stack has never been backed up', () => {
    const { problems, status } = drill({ kind: 'succeeded', result: { backups: [], usage: new Map() } });
    expect(status).toMatchObject({ State: 'inconclusive', Message: expect.stringContaining('backup now shop_db') });
    expect(problems()).toEqual([]);
  });

  /** Lists a backup of the volume. With `isUpgraded`, its database has been upgraded since. */
  const withBackup =
    (Kind: 'files' | 'dump', isUpgraded = false) =>
    (world: ComposeWorld) => {
      const [record = expect.unreachable()] = world.view.find('volumeRecord', 'volume', 'shop_data');
      const backup = {
        ...world.snapshot('db', Kind),
        ClusterID: world.view.cluster()?.ID,
        Time: '2020-01-01T00:00:00Z',
      };
      const Branches = [{ Generation: 2, At: '2020-01-02T00:00:00Z', IsUpgrade: true } as const];
      if (isUpgraded) world.apply([putIfUnchanged('volumeRecord', { ...record, Branches })]);
      return { kind: 'succeeded', result: { backups: [backup], usage: new Map() } } as const;
    };

  test('has no failure if the stack cannot be sealed, and nothing starts', () => {
    const privileged = { ...db, privileged: true };
    const { world, problems, status } = drill(withBackup('files'), privileged);
    const Message = expect.stringContaining('shop_db cannot run in a clone, because it is privileged');
    expect(status).toMatchObject({ State: 'inconclusive', Message });
    world.run(5);
    expect([...world.view.find('service', 'stack', CLONE)]).toEqual([]);
    expect(problems()).toEqual([]);
  });

  test('has no failure after an upgrade, whose earlier dump is tried, and whose earlier files are not', () => {
    expect(drill(withBackup('dump', true)).status?.Snapshots).toMatchObject([{ Kind: 'dump' }]);
    const { problems, status } = drill(withBackup('files', true));
    expect(status).toMatchObject({ State: 'inconclusive', Message: expect.stringContaining('before its upgrade') });
    expect(problems()).toEqual([]);
  });

  test.each(['files', 'dump'] as const)('tries the newest %s backup, although a restore has discarded it', (kind) => {
    const { status } = drill((world) => {
      const listing = withBackup(kind)(world);
      const [record = expect.unreachable()] = world.view.find('volumeRecord', 'volume', 'shop_data');
      const Branches = [{ Generation: 2, At: '2020-01-02T00:00:00Z', From: { Time: '2019-12-31T00:00:00Z' } }];
      world.apply([putIfUnchanged('volumeRecord', { ...record, Branches })]);
      return listing;
    });
    expect(status).toMatchObject({ State: 'preparing', Snapshots: [{ Kind: kind, Time: '2020-01-01T00:00:00Z' }] });
    expect(status?.Notes).toContainEqual(expect.stringContaining('has replaced since'));
  });

  test('has no failure because of a service without replicas that has never had data', () => {
    const { status } = drill((world) => {
      const tool = { volumes: ['files:/files'], deploy: { replicas: 0 } };
      world.up({ db, tool }, { top: { 'x-ruche': { backup: '@daily', snapshots: 'off' } } });
      return withBackup('files')(world);
    });
    expect(status).toMatchObject({ State: 'preparing' });
  });

  test('has a failure until the backups are turned off', () => {
    const { world, problems } = drill({ kind: 'failed', error: new Error('wrong password'), failures: 3 });
    world.run(5);
    world.up({ db: { ...db, command: 'serve' } }, { top: { 'x-ruche': { backup: '@daily' } } });
    expect(problems()).toMatchObject([{ Key: 'drill/shop' }]);
    world.up({ db }, { top: { 'x-ruche': { backup: 'off' } } });
    expect(problems()).toEqual([]);
  });
});

describe('the key drill', () => {
  const db = { volumes: ['data:/data'] };

  test('is refused without backups', () => {
    const top = { 'x-ruche': { drill: '@daily' } };
    expect(() => new ComposeWorld().up({ db }, { top })).toThrow('a drill needs backups');
  });

  test('makes a drill due at its next time, and overdue an hour later', () => {
    const world = new ComposeWorld();
    world.up({ db }, { top: { 'x-ruche': { backup: '@daily', drill: '@hourly' } } });
    const { dueAt = 0, overdueAt = 0 } = drillStateOf(world.view, 'shop');
    expect(dueAt - world.clock.now()).toBeGreaterThan(0);
    expect(dueAt - world.clock.now()).toBeLessThanOrEqual(3_600_000);
    expect(overdueAt - dueAt).toBe(3_600_000);
  });
});

test('a renamed service is found in an earlier release by its volumes', () => {
  const world = new ComposeWorld();
  world.up({ old: { volumes: ['data:/data'] }, reader: { volumes: ['data:/data:ro'] } });
  const release = runningRelease(world.view, 'shop');
  world.up({ renamed: { volumes: ['data:/data'] }, added: { volumes: ['files:/files'] } });
  const earlierName = (key: string) => nameInRelease(release, `shop_${key}`, world.named(key).Spec);
  expect([earlierName('renamed'), earlierName('added')]).toEqual(['shop_old', 'shop_added']);
});
