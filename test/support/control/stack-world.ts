import { hash } from 'node:crypto';
import { expect } from 'vitest';
import {
  acceptStackRequest,
  cancelDeployment,
  checkRestarts,
  type DatabaseInputs,
  type DeploymentPlan,
  latestRecord,
  type OperationRequest,
  type PlanRequest,
  planBaselineExamination,
  planDeployment,
  planRotation,
  type ReplacedPassword,
  restartMembers,
  type Submission,
  servicesOfStack,
  submitOperation,
  unrestrictedCaller,
  type VolumeInputs,
} from '../../../src/control/index.ts';
import { runToCompletion } from '../../../src/control/runtime/steps.ts';
import type { ExaminationPlan, Examinations } from '../../../src/control/stacks/deployment/comparison/examine.ts';
import { dataComparisonJob } from '../../../src/control/stacks/deployment/rollout/data-comparison.ts';
import {
  type ContainerSpec,
  featureLevels,
  type ImagePin,
  imageReferenceOf,
  isInProgress,
  placeholderOf,
  type RevisionRecord,
  type Secret,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StackOperation,
  type StackRequest,
  type StoredStack,
  stackId,
} from '../../../src/model/index.ts';
import { World } from './world.ts';

const unreachableNode = () => Promise.reject(new Error('the world responds in place of the nodes'));
const comparisonJob = dataComparisonJob({ compareSnapshots: unreachableNode, hasWritesSince: unreachableNode });

export type RequestedService = NonNullable<StackRequest['Services']>[number];
export const Labels = { [STACK_LABEL]: 'shop' };

interface ServiceOptions extends ServiceSpec {
  /** The keys of other services, with their conditions. */
  readonly after?: Readonly<Record<string, 'started' | 'healthy' | 'completed'>>;
  readonly container?: ContainerSpec;
}

/** A plan that has been committed. `warnings` and `notes` are its findings of those severities. */
export interface StartedPlan extends Submission {
  readonly questions: StartedPlan['warnings'];
  /** The API would not apply a plan that has one. */
  readonly omissions: StartedPlan['warnings'];
  readonly warnings: DeploymentPlan['findings'];
  readonly notes: DeploymentPlan['findings'];
}

/** Returns a service of the stack `shop`. */
export function service(key: string, Image: string, options: ServiceOptions = {}): RequestedService {
  const { after = {}, container, ...spec } = options;
  const TaskTemplate = { ...spec.TaskTemplate, ContainerSpec: { Image, ...container } };
  return {
    Spec: { Name: `shop_${key}`, ...spec, Labels: { ...Labels, ...spec.Labels }, TaskTemplate },
    DependsOn: Object.entries(after).map(([other, Condition]) => ({ Service: `shop_${other}`, Condition })),
  };
}

/** Returns a job that is not retried. */
export function job(key: string, image: string, options: ServiceOptions = {}): RequestedService {
  const TaskTemplate = { RestartPolicy: { Condition: 'none' } } as const;
  return service(key, image, { Mode: { ReplicatedJob: {} }, TaskTemplate, ...options });
}

/**
 * A cluster of three nodes that deploys the stack `shop` through the same functions as the API. The images `job:1` and
 * `job:2` complete, `job:bad` and `crash:1` exit with 1, `missing:1` cannot be pulled, and `slow:1` takes a minute to start.
 */
export class StackWorld extends World {
  /** What the images and the nodes report about volumes. Without it, a deployment does not ask them. */
  volumeInputs: VolumeInputs | undefined;
  /** The passwords that a user has changed in the databases. */
  passwords: ReplacedPassword[] | undefined;

  constructor(seed?: number, level: number = featureLevels.NewestLevel) {
    super(seed);
    this.addNodes(3);
    this.setFeatureLevel(level);
    for (const image of ['job:1', 'job:2']) this.agents.setBehavior(image, { exitsAfterMs: 3_000 });
    for (const image of ['job:bad', 'crash:1']) this.agents.setBehavior(image, { exitsAfterMs: 1_000, exitCode: 1 });
    this.agents.setBehavior('missing:1', { missing: true });
    this.agents.setBehavior('slow:1', { startMs: 60_000 });
  }

  get stack(): StoredStack {
    return this.view.get('stack', stackId('shop')) ?? expect.unreachable('no stack');
  }

  get record(): RevisionRecord {
    return latestRecord(this.stack);
  }

  /** Returns the image of each service by its key. */
  get images(): Record<string, string> {
    const services = [...servicesOfStack(this.view, 'shop')];
    return Object.fromEntries(services.map(([name, { Spec }]) => [name.replace('shop_', ''), imageReferenceOf(Spec)]));
  }

  named(key: string): Service {
    return this.view.byName('service', `shop_${key}`)[0] ?? expect.unreachable(`no service ${key}`);
  }

  taskIds(key: string): string[] {
    return this.tasks(this.named(key).ID).map(({ ID }) => ID);
  }

  /** Submits a deployment. This cluster resolves no tags, so each gets its pin or its digest from `pins`, or else from its name. */
  start(Services: readonly RequestedService[], rest: StackRequest = {}, pins: Record<string, string | ImagePin> = {}) {
    const sent = { Services, ...rest };
    const accepted = runToCompletion(acceptStackRequest('shop', sent));
    const services = accepted.services.map((each) => {
      const pin = pins[imageReferenceOf(each.Spec)] ?? `sha256:${hash('sha256', imageReferenceOf(each.Spec))}`;
      return { ...each, Pin: typeof pin === 'string' ? ({ Source: 'registry', Digest: pin } as const) : pin };
    });
    const timeoutMs = rest.TimeoutSeconds && rest.TimeoutSeconds * 1_000;
    return this.submit(
      { kind: 'deploy', accepted: { ...accepted, services }, sent },
      timeoutMs,
      rest.AcceptedStatus || undefined,
    );
  }

  deploy(...request: Parameters<StackWorld['start']>): RevisionRecord {
    this.start(...request);
    return this.finish();
  }

  startRollback(revision?: number, accepted?: readonly string[]): StartedPlan {
    return this.submit({ kind: 'rollback', stack: 'shop', revision, accepted });
  }

  startDataRollback(): StartedPlan {
    return this.submit({ kind: 'rollback', stack: 'shop', withData: true });
  }

  rollBack(number?: number, accepted?: readonly string[]): RevisionRecord {
    this.startRollback(number, accepted);
    return this.finish();
  }

  remove(): void {
    this.submit({ kind: 'removal', stack: 'shop' });
    this.run(30);
  }

  /** The newest restart, rotation or restore. */
  get lastOperation(): StackOperation {
    const all = [...this.view.list('operation')].sort((a, b) => a.Operation.Number - b.Operation.Number);
    return all.at(-1) ?? expect.unreachable('no operation');
  }

  startRestart(...keys: string[]): void {
    const members = restartMembers(this.view, { requested: keys.map((key) => this.named(key)) });
    checkRestarts(this.view, members, true, { now: this.clock.now(), random: this.random });
    this.startOperation({ subject: { Kind: 'restart' }, members });
  }

  /** Rotates a secret, which is the first one by default. */
  startRotation(value: string, skipsRollback = false, secret?: Secret): void {
    const [member = expect.unreachable()] = secret ? [secret] : this.view.list('secret');
    const options = { now: this.clock.now(), random: this.random, skipsRollback, authorize: () => undefined };
    const { operation } = planRotation(this.view, 'secret', member, btoa(value), options);
    if (typeof operation !== 'number') this.startOperation(operation);
  }

  startOperation(request: OperationRequest): void {
    const inputs = { now: this.clock.now(), random: this.random, user: 'alice' };
    const running = this.examine?.(
      planBaselineExamination(this.view, submitOperation(this.view, request, inputs).changes),
    );
    this.apply([submitOperation(this.view, request, { ...inputs, running }).transaction]);
  }

  /** Runs the cluster until the newest operation ends, and calls `eachSecond` on the way. */
  finishOperation(eachSecond?: () => void): RevisionRecord {
    for (let seconds = 0; this.lastOperation.Deployment.Phase !== 'ended'; seconds++) {
      expect(seconds, JSON.stringify(this.lastOperation.Deployment)).toBeLessThan(700);
      this.run(1);
      eachSecond?.();
    }
    return latestRecord(this.lastOperation);
  }

  cancel(): void {
    this.apply([cancelDeployment(this.view, this.stack, 'bob', this.clock.now())]);
  }

  /** Runs the cluster until the deployment ends, and calls `eachSecond` on the way. */
  finish(eachSecond?: () => void): RevisionRecord {
    for (let seconds = 0; isInProgress(this.record.State); seconds++) {
      expect(seconds, JSON.stringify(this.stack.Deployment)).toBeLessThan(600);
      this.run(1);
      this.compareData();
      eachSecond?.();
    }
    return this.record;
  }

  /** What the nodes find when they compare the volumes of a failed release. */
  comparedData: 'changed' | 'unchanged' | 'unreadable' = 'changed';

  compareData(): void {
    for (const key of comparisonJob.keys(this.view)) {
      const { Compared = [] } = comparisonJob.input(this.view, key)?.data ?? {};
      const result = this.comparedData === 'changed' ? Compared.flatMap(({ Volumes }) => Volumes) : [];
      const outcome =
        this.comparedData === 'unreadable'
          ? ({ kind: 'failed', error: new Error('the disk is full'), failures: 9 } as const)
          : ({ kind: 'succeeded', result } as const);
      const write = comparisonJob.record(this.view, key, outcome, { now: this.clock.now(), random: this.random });
      if (write !== undefined) this.apply([write]);
    }
  }

  /** Returns how the running release behaves. In a world without this method, releases are not compared. */
  examine?(plan: ExaminationPlan): Examinations;

  /** Returns what the volumes of the databases contain. In a world without this method, they are not examined. */
  examineDatabases?(plan: DeploymentPlan): DatabaseInputs;

  /** Plans a request for any stack, and commits the plan. */
  submit(request: PlanRequest, timeoutMs?: number, acceptedStatus?: number): StartedPlan {
    const context = { now: this.clock.now(), random: this.random };
    const gathered = { ...context, caller: unrestrictedCaller('alice'), timeoutMs, volumes: this.volumeInputs };
    const changes = () => planDeployment(this.view, request, gathered).submission.changes;
    const inputs = {
      ...gathered,
      acceptedStatus,
      passwords: this.passwords,
      databases: this.examineDatabases?.(planDeployment(this.view, request, gathered)),
      running: this.examine?.(planBaselineExamination(this.view, changes())),
    };
    // As in the API, the user sees the findings of the first plan.
    const { proposed: first, findings } = planDeployment(this.view, request, inputs);
    this.apply(first.preparations);
    const { proposed, submission } = planDeployment(this.view, request, inputs);
    expect(proposed.preparations).toEqual([]);
    if (submission.transaction !== undefined) this.apply([submission.transaction]);
    const {
      warning: warnings = [],
      note: notes = [],
      question: questions = [],
      omission: omissions = [],
    } = Object.groupBy(findings, ({ severity, isWarning }) => (isWarning ? 'warning' : severity));
    return { ...submission, warnings, notes, questions, omissions };
  }
}

/** A service as `ruche run` sets it up. */
export function placeholder(key: string, options: Parameters<typeof service>[2] = {}): RequestedService {
  const { Spec = {}, ...rest } = service(key, 'tool:1', options);
  return { ...rest, Spec: placeholderOf(Spec) };
}
