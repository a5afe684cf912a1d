import { expect, test } from 'vitest';
import { job, type RequestedService, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { known } from '../../../../runtime/fact.ts';
import { runToCompletion } from '../../../../runtime/steps.ts';
import { serviceRollback, serviceUpdate } from '../../../../services/writes/index.ts';
import { implicitMounts } from '../../../../volumes/records/index.ts';
import { dataAtRisk } from '../effects/change-effects.ts';
import { acceptStackRequest } from '../request/accept-request.ts';
import { type ImagePaths, nameImplicitVolumes } from './implicit-volumes.ts';

const NAME = 'shop_db.var-lib-db';
const declared: ImagePaths = { volumes: ['/var/lib/db'], withChangedFiles: known([]) };

/** Plans services whose images all have the given paths, or cannot be read. */
function plan(world: StackWorld, Services: RequestedService[], image: ImagePaths | 'unreadable' = declared) {
  const accepted = runToCompletion(acceptStackRequest('shop', { Services }));
  const images = new Map(image === 'unreadable' ? [] : Services.map(({ Spec }) => [Spec?.Name ?? '', image]));
  const result = nameImplicitVolumes(world.view, accepted, images);
  const specs = result.services.map(({ Spec }) => Spec);
  const names = specs.flatMap(implicitMounts).map(({ Source }) => Source);
  const messages = (wanted: string) =>
    result.findings
      .filter(({ severity, isWarning }) => (isWarning ? 'warning' : severity) === wanted)
      .map(({ message }) => message);
  return {
    ...result,
    warnings: messages('warning'),
    questions: messages('question'),
    refusals: messages('refusal'),
    specs,
    names,
    deploy: () => world.deploy(specs.map((Spec) => ({ Spec }))),
  };
}

function deployed(): StackWorld {
  const world = new StackWorld();
  plan(world, [service('db', 'db:1')]).deploy();
  return world;
}

test('does not take a service that a partial deployment leaves out for a renamed one', () => {
  const request = runToCompletion(acceptStackRequest('shop', { Services: [service('other', 'db:1')], Partial: true }));
  const { services } = nameImplicitVolumes(deployed().view, request, new Map([['shop_other', declared]]));
  expect(services.flatMap(({ Spec }) => implicitMounts(Spec))).toMatchObject([{ Source: 'shop_other.var-lib-db' }]);
});

test('names the volume of an image below a named volume, and makes updates stop-first', () => {
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/var/lib' }] } as const;
  const { names, specs } = plan(new StackWorld(), [
    service('db', 'db:1', { container, UpdateConfig: { Order: 'start-first' } }),
  ]);
  expect(names).toEqual([NAME]);
  expect(specs).toMatchObject([
    { Labels: { 'ruche.volume.affinity': 'require' }, UpdateConfig: { Order: 'stop-first' } },
  ]);
});

test.each([
  ['a job', job('db', 'db:1'), '/data'],
  ['temporary files', service('db', 'db:1'), '/var/cache/app'],
])('names scratch space in the plan: %s', (reason, requested, path) => {
  const result = plan(new StackWorld(), [requested], { volumes: [path], withChangedFiles: known([]) });
  expect(result).toMatchObject({ names: [], warnings: [expect.stringContaining(reason)] });
});

test.each([
  ['global', { Global: {} }],
  ['several replicas', { Replicated: { Replicas: 2 } }],
])('refuses an anonymous volume until the file calls it scratch space: %s', (reason, Mode) => {
  const image = { volumes: ['/data', '/uploads', '/tmp', '/cache'], withChangedFiles: known([]) };
  const planWith = (ignored: string) =>
    plan(new StackWorld(), [service('db', 'db:1', { Mode, Labels: { 'ruche.volume.ignore': ignored } })], image);
  const [refusal, ...others] = planWith('/cache').refusals;
  expect(others).toEqual([]);
  expect(refusal).toContain(reason);
  expect(refusal).toContain('ruche.volume.ignore: "/cache,/data,/uploads"');
  expect(planWith('/cache,/data,/uploads')).toMatchObject({ names: [], refusals: [] });
});

test('keeps a path at which a built image has files, also if it has been anonymous so far', () => {
  const seeded = { ...declared, withChangedFiles: known(declared.volumes) };
  const world = new StackWorld();
  expect(plan(world, [service('db', 'db:1')], seeded)).toMatchObject({ names: [NAME], findings: [] });
  world.deploy([service('db', 'db:1')]);
  expect(plan(world, [service('db', 'db:2')], seeded)).toMatchObject({ names: [NAME], findings: [] });
});

test('keeps data at any number of replicas, and while the image cannot be read', () => {
  const world = deployed();
  expect(plan(world, [service('db', 'db:2', { Mode: { Replicated: { Replicas: 2 } } })]).names).toEqual([NAME]);
  expect(plan(world, [service('db', 'db:2')], 'unreadable').names).toEqual([NAME]);
});

test('gives the volume to a renamed service, and not to a later service with the old name', () => {
  const world = deployed();
  plan(world, [service('pg', 'db:2')]).deploy();
  world.remove();
  expect(plan(world, [service('db', 'db:1'), service('pg', 'db:2')]).names).toEqual([`${NAME}.2`, NAME]);
});

test.each([
  ['another repository', [service('pg', 'other:1')]],
  ['two new services', [service('a', 'db:1'), service('b', 'db:1')]],
])('refuses to guess the heir: %s', (_doubt, services) => {
  expect(() => plan(deployed(), services)).toThrow(`mount a volume with "name: ${NAME}"`);
});

test.each([NAME, 'shop_new'])('accepts a doubtful rename that mounts %s', (Source) => {
  const container = { Mounts: [{ Type: 'volume', Source, Target: '/var/lib/db' }] } as const;
  expect(plan(deployed(), [service('pg', 'other:1', { container })]).names).toEqual([]);
});

test('accepts a new service with the same path beside a clear rename', () => {
  const services = [service('cache', 'other:1'), service('pg', 'db:1')];
  expect(plan(deployed(), services).names).toEqual(['shop_cache.var-lib-db', NAME]);
});

test('refuses a rename while the data is still anonymous, and keeps the named volume in a rollback', () => {
  const world = new StackWorld();
  world.deploy([service('db', 'db:1')]);
  expect(() => plan(world, [service('pg', 'db:1')])).toThrow('deploy once without the rename');
  plan(world, [service('db', 'db:1')]).deploy();
  world.rollBack(1);
  expect(implicitMounts(world.named('db').Spec)).toMatchObject([{ Source: NAME }]);
});

test('refuses a rename in a partial deployment, which would start empty', () => {
  const renamed = plan(new StackWorld(), [service('pg', 'db:1')]).specs.map((Spec) => ({ Spec }));
  expect(() => deployed().start(renamed, { Partial: true })).toThrow('takes over the data of shop_db');
});

test('asks before anonymous data becomes scratch space', () => {
  const world = new StackWorld();
  world.deploy([service('db', 'db:1')]);
  const { questions } = plan(world, [service('db', 'db:1', { Labels: { 'ruche.volume.affinity': 'none' } })]);
  expect(questions).toEqual([expect.stringContaining('scratch space')]);
});

test('counts the volume of an image for the labels of backups and canaries', () => {
  const world = new StackWorld();
  const backedUp = [service('db', 'db:1', { Labels: { 'ruche.backup.schedule': '0 3 * * *' } })];
  expect(plan(world, backedUp).names).toEqual([NAME]);
  expect(() => plan(world, backedUp, { ...declared, volumes: [] })).toThrow('nothing to back up');
  const withCanary = [service('db', 'db:1', { Labels: { 'ruche.update.canary': '1' } })];
  expect(() => plan(world, withCanary)).toThrow('cannot share the data in /var/lib/db');
});

test('keeps the volume in an update from the docker CLI, unless its path is ignored', () => {
  const world = deployed();
  const update = (Labels: Record<string, string>) => {
    const request = {
      spec: service('db', 'db:2', { Labels }).Spec ?? {},
      credentials: undefined,
      permissions: undefined,
    };
    const write = serviceUpdate(world.view, world.named('db'), request, {
      now: world.clock.now(),
      random: world.random,
    });
    world.apply([write.transaction]);
    return { warnings: write.warnings, mounts: implicitMounts(world.named('db').Spec) };
  };
  expect(update({})).toMatchObject({
    warnings: [
      {
        severity: 'note',
        isWarning: true,
        code: 'volume-kept',
        subject: 'shop_db',
        message: expect.stringContaining(NAME),
      },
    ],
    mounts: [{ Source: NAME }],
  });
  expect(update({ 'ruche.volume.ignore': '/var/lib/db' })).toEqual({ warnings: [], mounts: [] });
});

test('keeps the volume when the service is rolled back to a spec from before it was named', () => {
  const world = new StackWorld();
  world.deploy([service('db', 'db:1')]);
  plan(world, [service('db', 'db:2')]).deploy();
  const { transaction, warnings } = serviceRollback(world.view, world.named('db'), world.clock.now());
  world.apply([transaction]);
  expect(warnings).toMatchObject([
    { severity: 'note', isWarning: true, code: 'volume-kept', message: expect.stringContaining(NAME) },
  ]);
  expect([world.images, implicitMounts(world.named('db').Spec)]).toMatchObject([{ db: 'db:1' }, [{ Source: NAME }]]);
});

test('asks if a new image hides files with a VOLUME, and uncovers them in a rollback', () => {
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/var/lib' }] } as const;
  const world = new StackWorld();
  world.deploy([service('db', 'db:1', { container })]);
  const { changes } = world.start(plan(world, [service('db', 'db:2', { container })]).specs.map((Spec) => ({ Spec })));
  expect(dataAtRisk(world.view, changes)).toEqual([expect.stringContaining('hides the files')]);
  world.finish();
  world.rollBack();
  expect(implicitMounts(world.named('db').Spec)).toEqual([]);
});

test('gives the volume to a renamed service if the other new one mounts its own at that path', () => {
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_stats', Target: '/var/lib/db' }] } as const;
  const services = [service('pg', 'db:1'), service('stats', 'db:1', { container })];
  expect(plan(deployed(), services)).toMatchObject({ names: [NAME], questions: [] });
});

test("a job gets no warning about the data directory of a database's image, unless it starts the server", () => {
  const warningsOf = (image: Partial<ImagePaths>) =>
    plan(new StackWorld(), [job('migrate', 'db:1')], { ...declared, volumes: ['/var/lib/mysql'], ...image }).warnings;
  expect(warningsOf({})).toEqual([]);
  expect(warningsOf({ database: 'MariaDB' })).toEqual([expect.stringContaining('is scratch space')]);
});

test('a scheduled job keeps the volume of its image, or is refused if each run has several tasks', () => {
  const Labels = { 'ruche.cron.schedule': '@daily' };
  expect(plan(new StackWorld(), [job('db', 'db:1', { Labels })])).toMatchObject({ names: [NAME], warnings: [] });
  const Mode = { ReplicatedJob: { TotalCompletions: 2 } };
  const { refusals } = plan(new StackWorld(), [service('db', 'db:1', { Labels, Mode })]);
  expect(refusals).toEqual([expect.stringContaining('each run has several tasks')]);
  const client = plan(new StackWorld(), [job('dump', 'db:1', { Labels })], {
    ...declared,
    volumes: ['/var/lib/mysql'],
  });
  expect(client).toMatchObject({ names: [], warnings: [], refusals: [] });
});
