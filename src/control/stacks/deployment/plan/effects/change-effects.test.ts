import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import { SPREAD } from '../../../../../../test/support/control/specs.ts';
import { type RequestedService, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { type Mount, type ServiceSpec, STACK_LABEL } from '../../../../../model/index.ts';
import { dataAtRisk, dataLeftBehind, describePlannedData } from './change-effects.ts';

const Labels = { 'ruche.volume.affinity': 'require' };
const volume: Mount = { Type: 'volume', Source: 'shop_data', Target: '/data' };
const hostPath: Mount = { Type: 'bind', Source: '/srv/db', Target: '/data' };
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } }, TaskTemplate: { Placement: SPREAD } });
const db = (key: string, mount: Mount, spec: ServiceSpec = {}) =>
  service(key, 'db:1', { container: { Mounts: [mount] }, Labels, ...spec });

/** Deploys the `earlier` versions one after another, and returns what the plan of the next one says about data. */
function plan(earlier: readonly RequestedService[], next: RequestedService, world = new StackWorld()) {
  for (const version of earlier) world.deploy([version], { AllowsEmptyVolumes: true });
  const { changes } = world.start([next], { AllowsEmptyVolumes: true });
  const questions = [...dataLeftBehind(world.view, 'shop', changes, []), ...dataAtRisk(world.view, changes)];
  return { questions, data: describePlannedData(world.view, changes) };
}

test.each([
  ['a scale-down', [db('db', volume, replicas(3))]],
  ['a rename', [db('old', volume, replicas(3))]],
  ['a stop', [db('db', volume, replicas(3)), db('db', volume, replicas(0))]],
  ['a change of the mode', [db('db', volume, { Mode: { Global: {} } })]],
])('names the copies that a single replica leaves unused after %s', (_change, earlier) => {
  expect(plan(earlier, db('db', volume))).toEqual({
    questions: [expect.stringContaining('no longer used (shop_data)')],
    data: [expect.stringContaining('shop_data on ')],
  });
});

test('describes data only when its mount is new', () => {
  const release = service('db', 'db:2', { container: { Mounts: [volume] }, Labels });
  expect(plan([], release).data).toHaveLength(1);
  expect(plan([db('db', volume)], release).data).toEqual([]);
});

test('asks nothing if all data stays in use', () => {
  expect(plan([db('old', volume, replicas(3))], db('db', volume, replicas(3))).questions).toEqual([]);
  expect(plan([db('db', hostPath)], db('db', { ...hostPath, Source: '/srv/db/' })).questions).toEqual([]);
});

test('asks if a mount gets another subpath', () => {
  const { questions } = plan([db('db', volume)], db('db', { ...volume, VolumeOptions: { Subpath: 'new' } }));
  expect(questions).toEqual([expect.stringContaining('another directory')]);
});

test('refuses a canary with data in a host path', () => {
  const withCanary = db('db', hostPath, { Labels: { ...Labels, 'ruche.update.canary': '1' } });
  expect(() => plan([], withCanary)).toThrow('cannot share the data in /data');
});

const renamed: Mount = { ...volume, Source: 'shop_new', VolumeOptions: { Labels: { [STACK_LABEL]: 'shop' } } };

test('prints the commands that take the data to another volume', () => {
  expect(plan([db('db', volume)], db('db', renamed)).questions).toEqual([
    expect.stringMatching(
      /on (host\d).*not copied.*: ruche scale shop_db=0 && ruche volume export shop_data (\S+) && ruche volume import shop_new \2 --stack shop --node \1$/,
    ),
  ]);
});

test.each([
  ['a host path', hostPath],
  ['a directory of a volume', { ...renamed, VolumeOptions: { Subpath: 'db' } }],
  ['a network volume', { ...renamed, VolumeOptions: { DriverConfig: { Options: { type: 'nfs', device: ':/db' } } } }],
])('prints no commands for %s, which an import cannot fill', (_kind, mount) => {
  expect(plan([db('db', volume)], db('db', mount)).questions).toEqual([expect.stringMatching(/not copied$/)]);
});

test('says that a volume from an earlier attempt has older data', () => {
  const { questions } = plan([db('db', renamed), db('db', volume)], db('db', renamed));
  expect(questions).toEqual([expect.stringMatching(/to the older data in the volume shop_new.*ruche volume import/)]);
});

test('asks if a volume moves to another path, but not if that path is only spelled differently', () => {
  const questionsFor = (Target: string) => plan([db('db', volume)], db('db', { ...volume, Target })).questions;
  expect(questionsFor('/var/lib/db')).toEqual([expect.stringContaining('moves from /data to /var/lib/db')]);
  expect(questionsFor('/data/')).toEqual([]);
});

test('one line says what protects a volume that a job shares with a service', () => {
  const world = new ComposeWorld();
  world.agents.setBehavior('job:1', { exitsAfterMs: 1_000, exitCode: 0 });
  const volumes = ['data:/data'];
  const migrate = { image: 'job:1', restart: 'no', volumes, deploy: { mode: 'replicated-job' } };
  const { notes } = world.up({ migrate, web: { volumes } }, { top: { 'x-ruche': { backup: '@daily' } } });
  expect(notes.split('\n').filter((line) => line.includes('scheduled backups'))).toEqual([
    'shop_web: /data is the volume shop_data (new), with scheduled backups',
  ]);
});
