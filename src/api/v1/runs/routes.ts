import type { Instant } from '../../../base/index.ts';
import type { RunRequestBody, RunStatus } from '../../../contract/index.ts';
import { findRunTask, runCreation, runRenewal, runStart } from '../../../control/index.ts';
import {
  endedOnItsOwn,
  errorReasonOf,
  isExitReason,
  isTerminal,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { commitWrite } from '../../access/commit-write.ts';
import { authorizeRun } from '../../access/stack-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject, findSubject, taskName } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

export function runHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  const respond = (view: View, id: string) => json(describeRun(view, findObject(view, 'service', id)));
  const change = async (exchange: Exchange, write: (view: View, run: Service, now: Instant) => Transaction) => {
    await commit(swarm, exchange.signal, 'the run', (view, now) =>
      write(view, findSubject(view, 'service', exchange), now),
    );
    return respond(requireManager(swarm).view(), exchange.param('id'));
  };
  return {
    'POST /services/{id}/run': async (exchange, body) => {
      const id = await createRun(ports, exchange, body);
      return respond(requireManager(swarm).view(), id);
    },
    'GET /runs/{id}': async (exchange) => respond(await consistentView(swarm, exchange.signal), exchange.param('id')),
    'POST /runs/{id}/start': (exchange) =>
      change(exchange, (view, run) => runStart(view, run, exchange.queryParams.get('task') ?? '')),
    'POST /runs/{id}/renew': (exchange) => change(exchange, (_view, run, now) => runRenewal(run, now)),
  } satisfies Handlers;
}

async function createRun(ports: ApiPorts, exchange: Exchange, body: RunRequestBody): Promise<string> {
  const { id, name } = await commitWrite(ports, exchange, 'the run', (view, { now, random }) => {
    const origin = findSubject(view, 'service', exchange);
    authorizeRun(view, exchange.identity?.permissions, origin);
    const request = {
      command: body.Command ?? [],
      entrypoint: body.Entrypoint,
      env: body.Env ?? [],
      user: body.User,
      workingDirectory: body.WorkingDir,
      hasTerminal: body.Tty ?? false,
      hasInput: body.OpenStdin ?? false,
      slot: body.Slot,
      nodeId: body.Node === undefined ? undefined : findObject(view, 'node', body.Node).ID,
    };
    // The client's API version is left out, because it would drop the newer fields of the stored spec.
    return runCreation(view, origin, request, { now, random });
  });
  exchange.subject = exchange.subject && { ...exchange.subject, run: name };
  return id;
}

function describeRun(view: View, service: Service): RunStatus {
  const identity = { ID: service.ID, Name: service.Spec.Name ?? '' };
  const task = findRunTask(view, service);
  if (task === undefined && service.Internal.Run?.StartedTask !== undefined)
    return { ...identity, State: 'aborted', Message: 'its task was deleted' };
  if (task === undefined) return { ...identity, State: 'pending' };
  const Node = view.get('node', task.NodeID ?? '')?.Description?.Hostname;
  return { ...identity, TaskID: task.ID, Container: taskName(view, task), ...(Node && { Node }), ...stateOf(task) };
}

function stateOf(task: Task): Pick<RunStatus, 'State' | 'Message' | 'ExitCode' | 'OutOfMemory'> {
  const { State, Message, Err, ContainerStatus } = task.Status;
  const isOwnExit = endedOnItsOwn(task) && (State === 'complete' || isExitReason(errorReasonOf(task.Status)));
  const detail = Err === undefined ? {} : { Message: Err };
  if (isOwnExit) {
    const ExitCode = State === 'complete' ? 0 : ContainerStatus?.ExitCode || 1;
    const isOutOfMemory = errorReasonOf(task.Status) === 'exit-out-of-memory';
    return { State: 'exited', ExitCode, ...(isOutOfMemory && { OutOfMemory: true }), ...detail };
  }
  if (isTerminal(State) && State !== 'shutdown') return { State: 'aborted', Message: Err ?? Message };
  // A command can exit with 0 after a stop signal, although it has not done its work.
  if (State === 'shutdown' || (task.DesiredState !== 'ready' && task.DesiredState !== 'complete'))
    return { State: 'aborted', Message: Err ?? 'the cluster stopped it, because its node was drained or is down' };
  if (task.DesiredState === 'complete') return { State: State === 'running' ? 'running' : 'starting', ...detail };
  if (State === 'ready') return { State: 'ready' };
  return { State: task.NodeID === undefined ? 'pending' : 'preparing', ...detail };
}
