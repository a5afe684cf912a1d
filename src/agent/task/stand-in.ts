/**
 * Starts a container exactly as that of a task, with its secrets, configs and project files, although no such task is
 * assigned. Upgrades and dumps of databases use it. See docs/design/databases.md.
 */
import { assert } from '../../base/index.ts';
import {
  type ContainerId,
  type NodeId,
  type Payload,
  type PayloadFile,
  type TaskId,
  type TaskTemplate,
  zeroTimestamp,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { agentError } from '../errors.ts';
import type { ContainerInfo } from './container-info.ts';
import { StepRunner, type StepRunnerOptions } from './step-runner.ts';

export interface StandInRequest {
  /** It must not be the ID of a task. */
  readonly id: TaskId;
  readonly template: TaskTemplate;
  readonly payloads: readonly Payload[];
}

/** Disposing of it stops and removes the container and its files. */
export interface StandIn extends AsyncDisposable {
  readonly containerId: ContainerId;
  /** Returns the exit code. */
  stop(): Promise<number | undefined>;
}

/** The template must have the network `none`. The caller must remove the containers that a crash has left. */
export async function startStandIn(
  options: StepRunnerOptions,
  { id, template, payloads }: StandInRequest,
  signal: AbortSignal,
): Promise<StandIn> {
  const get = ({ id: payloadId, kind, name }: PayloadFile) => {
    const payload = payloads.find(({ ID }) => ID === payloadId);
    if (payload === undefined) throw agentError('payload-not-found', { kind, name });
    return payload;
  };
  const runner = new StepRunner({ ...options, payloads: { get } });
  const task: AssignedTask = {
    ID: id,
    ServiceID: template.ServiceID,
    Slot: 1,
    // The agent removes an unknown container only if it has the ID of its node.
    NodeID: '' as NodeId,
    SpecVersion: template.SpecVersion,
    DesiredState: 'running',
    Status: { State: 'assigned', Timestamp: zeroTimestamp, Message: '' },
  };
  let container: ContainerInfo | undefined;
  // The steps have their own deadlines. An abort in the middle of one could leak a container.
  const never = new AbortController().signal;
  const run = async (step: 'create' | 'start' | 'stop') => {
    container = (await runner.run(step, { task, template, container, isToBeRemoved: false }, never)) ?? container;
    return container;
  };
  await using cleanup = new AsyncDisposableStack();
  await runner.run('pull', { task, template, container, isToBeRemoved: false }, signal);
  cleanup.defer(() => options.files.remove(id));
  const created = await run('create');
  assert(created !== undefined, 'the step has created a container');
  cleanup.defer(() => runner.removeContainer(created.id, never, template));
  signal.throwIfAborted();
  await run('start');
  const stop = async () => (container?.phase === 'running' ? await run('stop') : container)?.exitCode;
  cleanup.defer(async () => void (await stop()));
  const resources = cleanup.move();
  return { containerId: created.id, stop, [Symbol.asyncDispose]: () => resources.disposeAsync() };
}
