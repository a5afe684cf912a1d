import { waitUntil } from '../../../base/index.ts';
import { type DeploymentStatus, MAX_DEPLOYMENT_WAIT_MS, type RequestOf } from '../../../contract/index.ts';
import {
  acceptStackRequest,
  admitPreview,
  cancelDeployment,
  contentOf,
  type DeploymentPlan,
  ingressNetwork,
  latestRecord,
  nodesWithVolumes,
  requireRecord,
  requireStack,
} from '../../../control/index.ts';
import {
  clockOffsetMs,
  encodeJson,
  hasStandby,
  isInProgress,
  proxySettings,
  STACK_NAME,
  type StoredStack,
  stackId,
  stackVariablesId,
} from '../../../model/index.ts';
import { assessStandbys, undoneJobs } from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { authorizeRollback } from '../../access/stack-rules.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES } from '../../http/body.ts';
import { denied } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import type { Handlers, ParameterOf } from '../handlers.ts';
import { runInSlices } from '../slices.ts';
import { readProtection } from '../volumes/protection.ts';
import { describeCheckout, withKeptPayloads } from './checkout.ts';
import {
  describeDeployment,
  describeRevision,
  describeRevisionChanges,
  describeStack,
  listStacks,
} from './describe.ts';
import { updatePreviews } from './previews.ts';
import { booleanParameter, planRequest, type Submit, submitter, userOf } from './submit.ts';
import { listTrashedStacks, restoreStack } from './trash.ts';
import { listTrashedPayloads, restorePayload } from './trashed-payloads.ts';
import { listVariables, updateVariables } from './variables.ts';

export function stackHandlers(ports: ApiPorts) {
  const submit = submitter(ports);
  const viewOf = ({ signal }: Exchange) => consistentView(ports.swarm, signal);
  return {
    'GET /stacks': async (exchange) => json(listStacks(await viewOf(exchange))),
    'GET /stacks/{name}': async (exchange) => {
      const view = await viewOf(exchange);
      return json(describeStack(view, findStack(view, exchange)));
    },
    'GET /stacks/{name}/revisions/{number}': async (exchange) => {
      const view = await viewOf(exchange);
      const stack = findStack(view, exchange);
      return json(describeRevision(view, stack, requireRecord(stack, exchange.param('number'))));
    },
    'GET /stacks/{name}/revisions/{number}/changes': async (exchange) => {
      const view = await viewOf(exchange);
      const stack = findStack(view, exchange);
      const isOperator = exchange.identity?.permissions.operates(stack.Spec.Name) ?? true;
      const requested = booleanParameter(exchange, 'show-values') ? 'all' : 'harmless';
      const record = requireRecord(stack, exchange.param('number'));
      return json(describeRevisionChanges(view, stack, record, isOperator ? requested : 'viewer'));
    },
    'GET /stacks/{name}/checkout': async (exchange) =>
      json(
        await describeCheckout(
          ports,
          await viewOf(exchange),
          exchange.param('name'),
          authorOf(exchange),
          exchange.signal,
        ),
      ),
    'GET /stacks/{name}/variables': async (exchange) =>
      json(listVariables(await viewOf(exchange), exchange.param('name'), booleanParameter(exchange, 'kept'))),
    'POST /stacks/{name}/variables': (exchange, body) => updateVariables(ports, exchange, body).then(json),
    'POST /stacks/{name}/previews': (exchange, body) => updatePreviews(ports, exchange, body).then(json),
    'GET /stacks/{name}/deployment': (exchange) => watchDeployment(ports, exchange).then(json),
    'POST /stacks/{name}/deploy': (exchange, body) => deploy(ports, submit, exchange, body).then(json),
    'POST /stacks/{name}/rollback': (exchange, body) => rollBack(submit, exchange, body).then(json),
    'GET /trashed-stacks': async (exchange) => json(listTrashedStacks(await viewOf(exchange))),
    'GET /trashed-payloads': async (exchange) => json(listTrashedPayloads(await viewOf(exchange))),
    'POST /trashed-payloads/{id}/restore': (exchange) => restorePayload(ports, exchange).then(json),
    'POST /stacks/{name}/restore': (exchange, body) => restoreStack(ports, submit, exchange, body).then(json),
    'POST /stacks/{name}/cancel': (exchange) => cancel(ports, exchange).then(json),
    'DELETE /stacks/{name}': (exchange) => remove(ports, submit, exchange).then(json),
  } satisfies Handlers;
}

/** Returns the authorized plan of a deployment, and writes nothing. */
export async function planOnly(
  ports: ApiPorts,
  exchange: Exchange<'plan'>,
  body: RequestOf<'POST /stacks/{name}/deploy'>,
): Promise<DeploymentPlan> {
  return await planRequest(ports, exchange, { ...(await readDeployment(ports, exchange, body)), purpose: 'rehearsal' });
}

async function deploy(
  ports: ApiPorts,
  submit: Submit,
  exchange: Exchange<ParameterOf<'POST /stacks/{name}/deploy'>>,
  body: RequestOf<'POST /stacks/{name}/deploy'>,
) {
  const deployment = await readDeployment(ports, exchange, body);
  const isCheckOnly = booleanParameter(exchange, 'check-only');
  if (isCheckOnly && !booleanParameter(exchange, 'dry-run'))
    throw apiError('query-invalid', { name: 'check-only', value: 'true', expected: 'false, except in a dry run' });
  const enablesIngress = booleanParameter(exchange, 'enable-ingress');
  if (enablesIngress && exchange.identity?.permissions.isAdmin === false)
    throw denied('only an administrator can enable the ingress');
  return submit(exchange, { ...deployment, purpose: isCheckOnly ? 'check' : 'release', enablesIngress });
}

/** Validates the body of a deployment. */
async function readDeployment(ports: ApiPorts, exchange: Exchange, body: RequestOf<'POST /stacks/{name}/deploy'>) {
  requireManager(ports.swarm);
  // The specs together may cost as much to check as one spec of the Docker API.
  if (encodeJson([body.Services ?? [], body.Networks ?? []]).length > MAX_SPEC_BYTES)
    throw apiError('body-too-large', { limitBytes: MAX_SPEC_BYTES });
  const name = exchange.param('name');
  const initial = await consistentView(ports.swarm, exchange.signal);
  // The submission checks this again. Until then, the request must not use the secrets and the registry logins of a stack without previews.
  admitPreview(initial, name);
  const complete = withKeptPayloads(initial, name, body);
  const accepted = await runInSlices(acceptStackRequest(name, complete), exchange.signal, ports.clock);
  const request = { kind: 'deploy', accepted, sent: body } as const;
  return { request, timeoutSeconds: body.TimeoutSeconds, acceptedStatus: body.AcceptedStatus || undefined };
}

async function rollBack(
  submit: Submit,
  exchange: Exchange<ParameterOf<'POST /stacks/{name}/rollback'>>,
  { Revision, TimeoutSeconds, Data, Accepted, AcceptedStatus }: RequestOf<'POST /stacks/{name}/rollback'>,
) {
  return submit(exchange, {
    request: {
      kind: 'rollback',
      stack: exchange.param('name'),
      revision: Revision,
      withData: Data,
      accepted: Accepted,
    },
    purpose: 'release',
    timeoutSeconds: TimeoutSeconds,
    acceptedStatus: AcceptedStatus,
  });
}

async function cancel(ports: ApiPorts, exchange: Exchange) {
  await commit(ports.swarm, exchange.signal, 'the stack', (view, now) => {
    const stack = findStack(view, exchange);
    const { RollbackTo } = latestRecord(stack);
    const fallback = RollbackTo === undefined ? undefined : contentOf(view, stack, RollbackTo);
    authorizeRollback(view, exchange.identity?.permissions, stack.Spec.Name, fallback);
    return cancelDeployment(view, stack, userOf(exchange), now);
  });
  const view = requireManager(ports.swarm).view();
  const stack = findStack(view, exchange);
  return describeDeployment(view, stack, latestRecord(stack));
}

async function remove(ports: ApiPorts, submit: Submit, exchange: Exchange<ParameterOf<'DELETE /stacks/{name}'>>) {
  const forgetsVolumes = booleanParameter(exchange, 'forget-volumes');
  const removesVolumes = booleanParameter(exchange, 'volumes');
  if (removesVolumes && exchange.identity?.permissions.allows('containers') === false)
    throw denied('removing the volumes of a stack requires the admin role or the privilege containers');
  const name = exchange.param('name');
  const view = await consistentView(ports.swarm, exchange.signal);
  // A stack of `docker stack deploy` has no record, so its objects are enough.
  const hasObjects = (['service', 'network', 'secret', 'config'] as const).some(
    (table) => Array.from(view.find(table, 'stack', name)).length > 0,
  );
  const hasVariables = view.get('stackVariables', stackVariablesId(name)) !== undefined;
  // A label can have any value, but only a valid name can be stored.
  const exists = hasObjects || hasVariables || view.get('stack', stackId(name)) !== undefined;
  const isFound = exists || (removesVolumes && (await hasVolumes(ports, view, name, exchange.signal)));
  if (!isFound || !STACK_NAME.test(name)) requireStack(view, name);
  return submit(exchange, {
    request: { kind: 'removal', stack: name, forgetsVolumes, removesVolumes },
    purpose: 'removal',
  });
}

/** An earlier removal may have left only volumes, of which the cluster need not have records. */
async function hasVolumes(ports: ApiPorts, view: View, stack: string, signal: AbortSignal): Promise<boolean> {
  if ([...view.find('volumeRecord', 'stack', stack)].length > 0) return true;
  const nodes = nodesWithVolumes(view, stack).filter(({ isReady }) => isReady);
  const lists = await Promise.all(nodes.map(({ nodeId }) => requireVolumes(ports).listVolumes(nodeId, false, signal)));
  return lists.flat().some(({ Stack }) => Stack === stack);
}

/** A proxy reloads at most once per second. A node that takes longer than this, in milliseconds, delays no client. */
const PROXY_WAIT_MS = 5_000;

async function watchDeployment(ports: ApiPorts, exchange: Exchange<'revision' | 'after'>) {
  const describe = (view: View) => {
    const stack = findStack(view, exchange);
    const revision = exchange.queryParams.get('revision');
    return describeDeployment(view, stack, revision === null ? latestRecord(stack) : requireRecord(stack, revision));
  };
  let status = describe(await consistentView(ports.swarm, exchange.signal));
  if (exchange.queryParams.get('after') === String(status.Index) && isInProgress(status.Revision.State)) {
    await nextChange(ports, stackId(exchange.param('name')), exchange.signal);
    status = describe(requireManager(ports.swarm).view());
  }
  await waitForProxies(ports, status);
  return await withStandbys(ports, exchange, status);
}

/** Adds the stack's standbys and undone jobs to the status of its newest revision, once that has succeeded. */
async function withStandbys(ports: ApiPorts, exchange: Exchange, status: DeploymentStatus): Promise<DeploymentStatus> {
  const name = exchange.param('name');
  const view = requireManager(ports.swarm).view();
  const stack = view.get('stack', stackId(name));
  const isRunning =
    status.Revision.State === 'succeeded' && stack && latestRecord(stack).Number === status.Revision.Number;
  if (!isRunning) return status;
  const undone = undoneJobs(view, Date.parse(status.Revision.CreatedAt)).filter(({ Stack }) => Stack === name);
  const withJobs = undone.length === 0 ? status : { ...status, UndoneJobs: undone.map(({ Message }) => Message) };
  if (![...view.find('service', 'stack', name)].some(({ Spec }) => hasStandby(Spec))) return withJobs;
  const standbys = assessStandbys(await readProtection(ports, exchange.identity?.permissions));
  return { ...withJobs, Standbys: standbys.map(({ summary }) => summary).filter(({ Stack }) => Stack === name) };
}

/** Delays the response that a deployment has just ended until the proxies serve its routes. */
async function waitForProxies({ swarm }: ApiPorts, { Revision: { EndedAt } }: DeploymentStatus): Promise<void> {
  const manager = requireManager(swarm);
  const view = manager.view();
  const network = proxySettings(view.cluster()?.Spec) && ingressNetwork(view);
  if (network === undefined || EndedAt === undefined) return;
  const ageMs = manager.storeNow() + clockOffsetMs(view) - Date.parse(EndedAt);
  if (ageMs < PROXY_WAIT_MS) await manager.waitForNetwork(network.ID, PROXY_WAIT_MS);
}

/** Resolves when a stack or an operation changes, when `MAX_DEPLOYMENT_WAIT_MS` have passed, or when the signal aborts. */
export async function nextChange({ swarm, clock }: ApiPorts, id: string, signal: AbortSignal): Promise<void> {
  let hasChanged = false;
  const watch = (check: () => void) =>
    requireManager(swarm).watch(({ changes }) => {
      hasChanged ||= changes.some((changed) => changed.id === id);
      check();
    });
  await waitUntil({ clock, timeoutMs: MAX_DEPLOYMENT_WAIT_MS, signal, condition: () => hasChanged, watch });
}

function findStack(view: View, exchange: Exchange): StoredStack {
  return requireStack(view, exchange.param('name'));
}
