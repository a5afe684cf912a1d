import { beforeEach, expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { STACK_LABEL, stackId } from '../../../model/index.ts';
import { registryLoginCreation } from '../../cluster/image-catalog/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import {
  acceptStackRequest,
  type DeploymentPlan,
  type PlanRequest,
  planDeployment,
  unrestrictedCaller,
} from '../deployment/index.ts';
import { previewRemovalJob } from './removal-job.ts';

const PREVIEW = 'shop--preview-a';
const Labels = { [STACK_LABEL]: PREVIEW };
const TTL_SECONDS = 100;

let world: StackWorld;
/** The volumes that every node reports. */
let volumes: Array<{ Name: string; Stack: string }>;
let nodeError: Error | undefined;

const job = previewRemovalJob({
  list: () => (nodeError === undefined ? Promise.resolve(volumes) : Promise.reject(nodeError)),
  forget: () => expect.unreachable(),
  async deletePreviewVolume(_nodeId, { Name }) {
    volumes = volumes.filter((volume) => volume.Name !== Name);
  },
});

const plan = (request: PlanRequest) =>
  planDeployment(world.view, request, { now: world.clock.now(), random: world.random, caller: unrestrictedCaller() });

function propose(image = 'web:1') {
  const Services = [{ Spec: { Name: `${PREVIEW}_web`, Labels, TaskTemplate: { ContainerSpec: { Image: image } } } }];
  const request = { Services, Secrets: [{ Name: `${PREVIEW}_key`, Labels, Data: btoa('key') }] };
  return plan({ kind: 'deploy', accepted: runToCompletion(acceptStackRequest(PREVIEW, request)), sent: request });
}

function submit({ submission }: DeploymentPlan): void {
  world.apply([submission.transaction ?? expect.unreachable('no transaction')]);
}

function deploy(image?: string): void {
  world.apply(propose(image).proposed.preparations);
  submit(propose(image));
}

/** Runs the cluster, and the job whenever it is due. */
async function run(seconds: number, stepSeconds = 1): Promise<void> {
  for (let elapsed = 0; elapsed < seconds; elapsed += stepSeconds) {
    world.run(stepSeconds);
    for (const key of job.keys(world.view)) {
      const input = job.input(world.view, key);
      if (input === undefined || (job.dueAt(world.view, key, undefined) ?? Infinity) > world.clock.now()) continue;
      const outcome = await job.perform(input, new AbortController().signal).then(
        (result) => ({ kind: 'succeeded', result }) as const,
        (error: unknown) => ({ kind: 'failed', error, failures: 1 }) as const,
      );
      const transaction = job.record(world.view, key, outcome, { now: world.clock.now(), random: world.random });
      if (transaction !== undefined) world.apply([transaction]);
    }
  }
}

const stored = () => world.view.get('stack', stackId(PREVIEW));

function expectNothingLeft(): void {
  const tables = ['stack', 'stackRevision', 'service', 'secret'] as const;
  expect(JSON.stringify(tables.map((table) => [...world.view.list(table)].map(({ Spec }) => Spec)))).not.toContain(
    PREVIEW,
  );
  expect(volumes).toEqual([{ Name: 'shop_data', Stack: 'shop' }]);
}

beforeEach(() => {
  world = new StackWorld();
  world.deploy([service('web', 'web:1')]);
  const Previews = { Enabled: true, Limit: 2, TTLSeconds: TTL_SECONDS };
  world.apply([putIfUnchanged('stack', { ...world.stack, Previews })]);
  volumes = ['shop', PREVIEW].map((Stack) => ({ Name: `${Stack}_data`, Stack }));
  nodeError = undefined;
});

test('removes a preview with its volumes once its last deployment is old enough', async () => {
  deploy();
  await run(TTL_SECONDS - 10);
  deploy();
  await run(TTL_SECONDS - 10);
  expect(stored()?.Current).toBe(2);
  await run(40);
  expectNothingLeft();
});

test('a removal replaces a deployment in progress, and refuses new ones until the volumes are deleted', async () => {
  deploy('slow:1');
  await run(5);
  nodeError = new Error('no response');
  submit(plan({ kind: 'removal', stack: PREVIEW }));
  await run(30);
  expect(() => submit(propose())).toThrow(/still being removed: its volumes cannot be deleted on .*no response/);
  nodeError = undefined;
  await run(1);
  expectNothingLeft();
});

test.each([
  ['before the preview is forgotten', 60, 1],
  ['after the preview is forgotten', 3_700, 50],
])('removes what a racing deployment prepares %s', async (when, seconds, stepSeconds) => {
  const { preparations } = propose().proposed;
  deploy();
  await run(20);
  submit(plan({ kind: 'removal', stack: PREVIEW }));
  if (when.startsWith('after')) await run(30);
  else world.run(30);
  world.apply(preparations);
  await run(seconds, stepSeconds);
  expectNothingLeft();
});

test('removes a registry login of a preview that was never deployed', async () => {
  const Spec = { Registry: 'registry.test', Stack: PREVIEW, Username: 'ci' };
  world.apply([registryLoginCreation(world.view, Spec, { RegistryAuth: 'secret' }, world.clock.now())]);
  await run(3_500, 500);
  expect(world.view.count('registryLogin')).toBe(1);
  await run(300, 50);
  expect(world.view.count('registryLogin')).toBe(0);
  expectNothingLeft();
});

test('leaves objects with such a name alone if their stack has never had previews', () => {
  world.apply(propose().proposed.preparations);
  expect(job.input(world.view, PREVIEW)).toMatchObject({ kind: 'remove-objects' });
  const { Previews: _settings, ...withoutPreviews } = world.stack;
  world.apply([putIfUnchanged('stack', withoutPreviews)]);
  expect(job.input(world.view, PREVIEW)).toBeUndefined();
});
