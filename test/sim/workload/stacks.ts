import { type Instant, type Random, RucheError } from '../../../src/base/index.ts';
import {
  acceptStackRequest,
  cancelDeployment,
  examineServices,
  PLAN_STEPS,
  type PlanRequest,
  planBaselineExamination,
  planDeployment,
  putIfUnchanged,
  requireStack,
  runToCompletion,
  unrestrictedCaller,
} from '../../../src/control/index.ts';
import {
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  hostInPreview,
  OVERLAP_LABEL,
  parsePreviewStack,
  previewStackName,
  ROLLOUT_BLOCKS,
  STACK_LABEL,
  type StackRequest,
} from '../../../src/model/index.ts';
import { storeError, type Transaction, type View } from '../../../src/store/index.ts';
import type { ScenarioEvent, SizedPlan } from '../plan/plan.ts';
import type { ServiceParams, StackAction, StackMember } from '../plan/request.ts';
import { pick, randomBetween, randomStream, withProbability } from '../virtual/index.ts';
import { type ImageKind, imageReference } from '../world/images.ts';
import { simulatedExamination } from '../world/leader-jobs.ts';
import type { World } from '../world/world.ts';
import type { Server } from './client.ts';
import { OVERLAPPER } from './data.ts';
import { examineDatabases } from './databases.ts';
import { secretContent } from './secrets.ts';
import { buildSpec } from './service-spec.ts';
import { adoptAnonymousVolumes, gatherVolumes, observeAnonymousLedger } from './stack-volumes.ts';

const STACKS = ['shop', 'blog'];

/** It is short, so that faults can outlast it. */
const STACK_TIMEOUT_MS = 40_000;

/** Generates deployments of two stacks. About a third contain something that fails. */
export function generateStackActions({ workload, faultPhaseMs }: SizedPlan, seed: number): ScenarioEvent[] {
  const { stackEveryMs } = workload;
  if (stackEveryMs === undefined) return [];
  const random = randomStream(seed, 'stacks');
  const files = new Map<string, readonly StackMember[]>();
  const events: ScenarioEvent[] = [];
  for (let atMs = 500; atMs < faultPhaseMs; atMs += 1 + random.below(2 * stackEveryMs)) {
    const stack = pick(random, STACKS) ?? '';
    const previous = files.get(stack);
    const roll = previous === undefined ? 0 : random.below(100);
    if (roll >= 72) {
      events.push({ atMs, stack: { kind: roll < 86 ? 'rollback' : roll < 94 ? 'cancel' : 'remove', stack } });
      continue;
    }
    const members = editFile(previous ?? [], random);
    files.set(stack, members);
    const broken = withProbability(random, 0.35) ? pick(random, members) : undefined;
    const image = imageReference(pick(random, ['broken', 'missing'] as const) ?? 'broken', 0);
    const services = members.map((each) => (each === broken ? { ...each, params: { ...each.params, image } } : each));
    events.push({ atMs, stack: { kind: 'deploy', stack, services } });
  }
  return [...events, ...generateOperations(seed, faultPhaseMs, stackEveryMs)];
}

/** Generates restarts and rotations, which race with the deployments and with each other. */
function generateOperations(seed: number, untilMs: number, everyMs: number): ScenarioEvent[] {
  const random = randomStream(seed, 'stack operations');
  const events: ScenarioEvent[] = [];
  for (let atMs = 5_000; atMs < untilMs; atMs += 1 + random.below(2 * everyMs)) {
    const stack = pick(random, STACKS) ?? '';
    const commands = [
      `restart ${stack}_web ${stack}_db`,
      `restart ${stack}_migrate`,
      `secret rotate ${stack}_key ${atMs}`,
      `secret rotate ${stack}_key wrong`,
    ];
    events.push({ atMs, command: pick(random, commands) ?? '' });
  }
  return events;
}

/** Generates deployments and removals of three previews, of which two can exist. Many of them race with each other or with the expiry. */
export function generatePreviewActions(seed: number, untilMs: number, ttlSeconds: number): ScenarioEvent[] {
  const random = randomStream(seed, 'previews');
  const members = (stack: string) =>
    editFile([], random).map((member): StackMember => {
      if (member.key !== 'db') return member;
      return { ...member, params: { ...member.params, volume: 'require' }, volume: `${stack}_data` };
    });
  const events: ScenarioEvent[] = [{ atMs: 500, stack: { kind: 'deploy', stack: 'shop', services: members('shop') } }];
  for (let atMs = 2_000; atMs < untilMs; atMs += 1 + random.below(16_000)) {
    const stack = previewStackName('shop', pick(random, ['a', 'b', 'c']) ?? '');
    const deployment = (at: number): ScenarioEvent => ({
      atMs: Math.max(0, at),
      stack: { kind: 'deploy', stack, services: members(stack) },
    });
    // A fault can make any request fail, so this one is repeated.
    events.push({ atMs: atMs - 500, stack: { kind: 'enablePreviews', stack: 'shop', ttlSeconds } }, deployment(atMs));
    const endMs = atMs + (pick(random, [0, 300, 3_000, 20_000, ttlSeconds * 1_000]) ?? 0);
    if (endMs >= untilMs) continue;
    if (endMs < atMs + ttlSeconds * 1_000) events.push({ atMs: endMs, stack: { kind: 'remove', stack } });
    if (withProbability(random, 0.6)) events.push(deployment(endMs - 20 + random.below(60)));
  }
  return events;
}

/** Returns the next version of a file with a database, a migration, a web service and sometimes a worker. */
function editFile(previous: readonly StackMember[], random: Random): StackMember[] {
  const params = (kind: ImageKind, overrides: Partial<ServiceParams>): ServiceParams => ({
    mode: 'replicated',
    image: imageReference(kind, random.below(3)),
    replicas: 1,
    order: pick(random, ['start-first', 'stop-first'] as const) ?? 'stop-first',
    parallelism: random.below(3),
    updateDelayMs: 0,
    monitorMs: 1_000,
    failureAction: pick(random, ['pause', 'pause', 'continue', 'rollback'] as const) ?? 'pause',
    condition: 'any',
    restartDelayMs: 1_000,
    maxAttempts: 0,
    graceMs: 1_000,
    milliCpus: 0,
    ...overrides,
  });
  const condition = pick(random, ['none', 'on-failure'] as const) ?? 'none';
  const fresh: StackMember[] = [
    { key: 'db', params: params('steady', { volume: 'prefer', order: 'stop-first', health: 'cmd' }) },
    { key: 'migrate', params: params('batch', { mode: 'replicated-job', condition }), after: 'db' },
    {
      key: 'web',
      params: params('steady', { replicas: randomBetween(random, [1, 3]), secret: `key${random.below(3)}` }),
      after: 'migrate',
    },
    { key: 'worker', params: params('steady', { mode: withProbability(random, 0.4) ? 'global' : 'replicated' }) },
  ];
  return fresh.flatMap((member) => {
    if (member.key === 'worker' && withProbability(random, 0.3)) return [];
    const keepsOld = withProbability(random, member.key === 'db' ? 0.85 : 0.4);
    return (keepsOld && previous.find(({ key }) => key === member.key)) || member;
  });
}

/** Sends a request for a stack as the API handlers would. Resolves with `done` or with the code of the error. */
export async function sendStackAction(
  { manager, process }: Server,
  action: StackAction,
  random: Random,
  world: World,
): Promise<string> {
  const update = async (build: (view: View, now: Instant) => Transaction) => {
    const outcome = await process.receive(manager.update(build));
    if (!outcome.applied) throw storeError('concurrent-update', { object: 'the stack' });
  };
  try {
    await process.receive(manager.readBarrier());
    if (action.kind === 'cancel') {
      await update((view, now) => cancelDeployment(view, requireStack(view, action.stack), undefined, now));
      return 'done';
    }
    if (action.kind === 'enablePreviews') {
      const Previews = { Enabled: true, Limit: 2, TTLSeconds: action.ttlSeconds };
      await update((view) => putIfUnchanged('stack', { ...requireStack(view, action.stack), Previews }));
      return 'done';
    }
    if (action.kind === 'remove') requireStack(manager.view(), action.stack);
    const request = planRequestOf(action);
    const examinesVolumes = request.kind === 'deploy' && !(action.kind === 'deploy' && action.ignoresVolumes);
    const volumes = examinesVolumes ? gatherVolumes(world, manager.view(), request.accepted) : undefined;
    const inputs = { random, caller: unrestrictedCaller(), timeoutMs: STACK_TIMEOUT_MS, volumes };
    const steps = world.seams.planSteps(PLAN_STEPS);
    const draft = planDeployment(manager.view(), request, { ...inputs, now: manager.storeNow() }, steps);
    const running = await examineServices(
      planBaselineExamination(draft.view, draft.submission.changes),
      async (_nodeId, query) => simulatedExamination(query),
      new AbortController().signal,
    );
    const databases = examineDatabases(world, draft);
    const plan = (view: View, now: Instant) =>
      planDeployment(view, request, { ...inputs, running, databases, now }, steps);

    const { preparations } = plan(manager.view(), manager.storeNow()).proposed;
    const acknowledgeLedger = volumes && observeAnonymousLedger(world);
    if (volumes !== undefined) adoptAnonymousVolumes(world, volumes);
    for (const transaction of preparations) await update(() => transaction);
    await update((view, now) => {
      const { proposed, submission } = plan(view, now);
      if (proposed.preparations.length > 0) throw storeError('concurrent-update', { object: 'the stack' });
      return submission.transaction ?? { preconditions: [], changes: [] };
    });
    acknowledgeLedger?.();
    return 'done';
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return error.code;
  }
}

function planRequestOf(action: Extract<StackAction, { kind: 'deploy' | 'rollback' | 'remove' }>): PlanRequest {
  const { stack } = action;
  if (action.kind === 'remove') return { kind: 'removal', stack, forgetsVolumes: action.forgetsVolumes };
  if (action.kind === 'rollback')
    return { kind: 'rollback', stack, revision: action.revision, withData: action.withData };
  const upgraded = action.upgradesData && { UpgradedData: [`${stack}_db`] };
  const sent = { ...requestOf(stack, action.services), AllowsEmptyVolumes: !action.needsAllNodes, ...upgraded };
  return { kind: 'deploy', accepted: runToCompletion(acceptStackRequest(stack, sent)), sent };
}

/** The stack has one secret. Its file name changes with its content, which lets `secrets-where-needed` check the version. */
export function requestOf(stack: string, members: readonly StackMember[]): StackRequest {
  const Labels = { [STACK_LABEL]: stack };
  const SecretName = `${stack}_key`;
  const Services = members.map((member) => {
    const { key, params, after, volume, hasAnonymousVolume, hasSnapshots, hasStandby, failsOver, isOnWorkers } = member;
    const spec = buildSpec(`${stack}_${key}`, params, 0);
    const container = spec.TaskTemplate?.ContainerSpec;
    const Secrets = (container?.Secrets ?? []).map((reference) => ({ ...reference, SecretName }));
    const mounts = volume !== undefined && {
      Mounts: [{ Type: 'volume', Source: volume, Target: '/data', VolumeOptions: { Labels } } as const],
    };
    const anonymous = hasAnonymousVolume && { Mounts: [{ Type: 'volume', Target: '/data' } as const] };
    const TaskTemplate = { ...spec.TaskTemplate, ContainerSpec: { ...container, Secrets, ...mounts, ...anonymous } };
    const restoreLabel = volume !== undefined && { 'ruche.backup.restore-command': 'load' };
    const isAfterJob = members.some((other) => other.key === after && other.params.mode.endsWith('-job'));
    const Condition = isAfterJob ? 'completed' : 'healthy';
    return {
      Spec: {
        ...spec,
        Labels: {
          ...spec.Labels,
          ...Labels,
          ...restoreLabel,
          ...(member.database && {
            [DATABASE_SERVER_LABEL]: `PostgreSQL ${member.database}`,
            [DATABASE_DIRECTORY_LABEL]: '/data',
          }),
          ...(hasSnapshots !== undefined && { 'ruche.volume.snapshots': hasSnapshots ? '1h' : 'off' }),
          ...(hasStandby && { 'ruche.volume.standby': '5s' }),
          ...(member.isContinuous !== undefined && { 'ruche.backup.schedule': member.isContinuous ? '10s' : 'off' }),
          ...(hasStandby && !failsOver && { 'ruche.unreachable.action': 'keep' }),
          ...(spec.UpdateConfig?.Order === 'start-first' &&
            TaskTemplate.ContainerSpec?.Mounts && { [OVERLAP_LABEL]: 'always' }),
          ...routeLabels(stack, key, members),
        },
        TaskTemplate: { ...TaskTemplate, ...(isOnWorkers && { Placement: { Constraints: ['node.role==worker'] } }) },
      },
      ...(key === 'worker' && { DefaultOrders: ROLLOUT_BLOCKS }),
      ...(key === OVERLAPPER && { DefaultOrders: [] }),
      DependsOn: after === undefined ? [] : [{ Service: `${stack}_${after}`, Condition } as const],
    };
  });
  const secret = members.find(({ params }) => params.secret !== undefined)?.params.secret;
  return { Services, Secrets: secret ? [{ Name: SecretName, Labels, Data: btoa(secretContent(secret)) }] : [] };
}

/** The path `/api` moves between the web service and the worker, as the worker comes and goes. */
function routeLabels(stack: string, key: string, members: readonly StackMember[]): Record<string, string> {
  const preview = parsePreviewStack(stack);
  const host = preview === undefined ? `${stack}.test` : hostInPreview(preview.name, `${preview.parent}.test`);
  const route = (name: string, path: string) => ({
    [`ruche.http.${name}.host`]: host,
    [`ruche.http.${name}.path`]: path,
    [`ruche.http.${name}.port`]: '80',
    [`ruche.http.${name}.tls`]: 'off',
  });
  const apiOwner = members.some((member) => member.key === 'worker') ? 'worker' : 'web';
  return { ...(key === 'web' && route('site', '/')), ...(key === apiOwner && route('api', '/api')) };
}
