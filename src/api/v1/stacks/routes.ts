import {
  type DeploymentStatus,
  deploymentStatusSchema,
  list,
  planSchema,
  revisionChangesSchema,
  revisionSchema,
  rollbackRequestSchema,
  stackInfoSchema,
  stackSummarySchema,
} from '../../../contract/index.ts';
import {
  acceptStackRequest,
  cancelDeployment,
  candidateOfRequest,
  candidateOfRevision,
  contentOf,
  controlError,
  ingressNetwork,
  latestRecord,
  removalCandidate,
  rollbackTarget,
  withExistingVolumes,
} from '../../../control/index.ts';
import {
  clockOffsetMs,
  encodeJson,
  isInProgress,
  LEVEL_0_3,
  proxySettings,
  type RevisionRecord,
  STACK_NAME,
  type StoredStack,
  stackId,
  stackRequestSchema,
} from '../../../model/index.ts';
import { requireFeature, type View } from '../../../store/index.ts';
import { readRequest } from '../../access/requests.ts';
import { authorizeNetworks, authorizeRollback } from '../../access/stack-rules.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, MAX_STACK_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { route, unboundedRoute } from '../../http/route.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';
import { runInSlices } from '../slices.ts';
import { prepareData } from './data.ts';
import {
  describeDeployment,
  describeRevision,
  describeRevisionChanges,
  describeStack,
  listStacks,
} from './describe.ts';
import { resolveTags } from './resolve-tags.ts';
import { booleanParameter, type Submit, submitter, userOf } from './submit.ts';

/** How long a request for the next step of a deployment waits. The client then asks again, which detects a dead manager. */
const MAX_WAIT_MS = 10_000;

const planQuery = {
  'dry-run': 'With `true`, nothing is written, and the plan also predicts whether the tasks fit.',
  plan: 'The `Fingerprint` of a dry run. The request fails with status 409 if its plan is no longer the same.',
  'show-values': 'With `true`, the plan has the values of environment variables and of driver options.',
};

export function stackOperations(ports: ApiPorts): readonly Operation[] {
  const submit = submitter(ports);
  const viewOf = ({ signal }: Exchange) => consistentView(ports.swarm, signal);
  return [
    {
      id: 'listStacks',
      summary: 'List the stacks',
      response: list(stackSummarySchema),
      route: route('GET /ruche/v1/stacks', 'stack', 'list', async (exchange) =>
        json(listStacks(await viewOf(exchange))),
      ),
    },
    {
      id: 'getStack',
      summary: 'Get the history of a stack, and where its volumes are',
      response: stackInfoSchema,
      route: route('GET /ruche/v1/stacks/{name}', 'stack', 'read', async (exchange) => {
        const view = await viewOf(exchange);
        return json(describeStack(view, findStack(view, exchange)));
      }),
    },
    {
      id: 'getRevision',
      summary: 'Get the specs of a revision',
      response: revisionSchema,
      route: route('GET /ruche/v1/stacks/{name}/revisions/{number}', 'stack', 'read', async (exchange) => {
        const view = await viewOf(exchange);
        const stack = findStack(view, exchange);
        return json(describeRevision(view, stack, findRecord(stack, exchange.param('number'))));
      }),
    },
    {
      id: 'getRevisionChanges',
      summary: 'Get what a revision changed, field by field. Only operators of the stack receive the hidden values',
      query: { 'show-values': planQuery['show-values'] },
      response: revisionChangesSchema,
      route: route('GET /ruche/v1/stacks/{name}/revisions/{number}/changes', 'stack', 'read', async (exchange) => {
        const view = await viewOf(exchange);
        const stack = findStack(view, exchange);
        const maySeeValues = exchange.identity?.permissions.operates(stack.Spec.Name) ?? true;
        const showsValues = booleanParameter(exchange, 'show-values') && maySeeValues;
        return json(describeRevisionChanges(view, stack, findRecord(stack, exchange.param('number')), showsValues));
      }),
    },
    {
      id: 'getDeployment',
      summary: 'Get the progress or the result of a deployment',
      query: {
        revision: 'The default is the newest revision.',
        after: `The \`Index\` of an earlier response. The request then waits up to ${MAX_WAIT_MS / 1_000} seconds for a change.`,
      },
      response: deploymentStatusSchema,
      route: unboundedRoute('GET /ruche/v1/stacks/{name}/deployment', 'stack', 'read', (exchange) =>
        watchDeployment(ports, exchange).then(json),
      ),
    },
    {
      id: 'deployStack',
      summary: 'Start the deployment of a new revision',
      query: {
        ...planQuery,
        'check-only':
          'With `true`, a dry run only validates and authorizes the request. It neither resolves tags nor predicts whether the tasks fit.',
      },
      request: stackRequestSchema,
      response: planSchema,
      // A registry may take longer than the deadline of other requests, so the lookups have their own.
      route: unboundedRoute('POST /ruche/v1/stacks/{name}/deploy', 'stack', 'update', (exchange) =>
        deploy(ports, submit, exchange).then(json),
      ),
    },
    {
      id: 'rollBackStack',
      summary: 'Start the deployment of a copy of an earlier revision, without running its jobs',
      query: planQuery,
      request: rollbackRequestSchema,
      response: planSchema,
      route: route('POST /ruche/v1/stacks/{name}/rollback', 'stack', 'update', (exchange) =>
        rollBack(submit, exchange).then(json),
      ),
    },
    {
      id: 'cancelDeployment',
      summary: 'Make the deployment in progress fail and roll back, or stop its rollback',
      response: deploymentStatusSchema,
      route: route('POST /ruche/v1/stacks/{name}/cancel', 'stack', 'update', (exchange) =>
        cancel(ports, exchange).then(json),
      ),
    },
    {
      id: 'removeStack',
      summary: 'Start the removal of a stack. Its volumes stay',
      query: { ...planQuery, 'forget-volumes': 'With `true`, the cluster forgets on which nodes the volumes are.' },
      response: planSchema,
      route: route('DELETE /ruche/v1/stacks/{name}', 'stack', 'delete', (exchange) =>
        remove(submit, exchange).then(json),
      ),
    },
  ];
}

async function deploy(ports: ApiPorts, submit: Submit, exchange: Exchange) {
  const body = await readDocument(exchange, stackRequestSchema, MAX_STACK_BYTES);
  requireFeature(requireManager(ports.swarm).view(), { name: 'deploying a stack', level: LEVEL_0_3 });
  // The specs together may cost as much to check as one spec of the Docker API.
  if (encodeJson([body.Services ?? [], body.Networks ?? []]).length > MAX_SPEC_BYTES)
    throw apiError('body-too-large', { limitBytes: MAX_SPEC_BYTES });
  const accepted = await runInSlices(acceptStackRequest(exchange.param('name'), body), exchange.signal);
  const isCheckOnly = booleanParameter(exchange, 'check-only');
  if (isCheckOnly && !booleanParameter(exchange, 'dry-run'))
    throw apiError('query-invalid', { name: 'check-only', value: 'true', expected: 'false, except in a dry run' });
  const { request, warnings } = isCheckOnly
    ? { request: accepted, warnings: [] }
    : await resolveTags(ports, accepted, exchange.signal);
  const data = isCheckOnly ? undefined : await prepareData(ports, request, exchange);
  return submit(exchange, {
    warnings: [...warnings, ...(data?.warnings ?? [])],
    dataWarnings: data?.questions,
    beforeWrites: data?.adopt,
    skipsFit: isCheckOnly,
    timeoutSeconds: body.TimeoutSeconds,
    candidateOf(view, context) {
      authorizeNetworks(view, context.permissions, request.networks);
      const candidate = candidateOfRequest(view, data?.request ?? request, context);
      return data === undefined ? candidate : withExistingVolumes(candidate, data.inventory, context);
    },
  });
}

async function rollBack(submit: Submit, exchange: Exchange) {
  const { Revision, TimeoutSeconds } = await readRequest(exchange, rollbackRequestSchema);
  return submit(exchange, {
    timeoutSeconds: TimeoutSeconds,
    candidateOf(view, context) {
      const stack = findStack(view, exchange);
      const number = rollbackTarget(view, stack, Revision === undefined ? undefined : findRecord(stack, `${Revision}`));
      const networks = contentOf(view, stack, number).Networks.flatMap(({ Spec }) => Spec ?? []);
      authorizeNetworks(view, context.permissions, networks);
      return candidateOfRevision(view, stack, number, context);
    },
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

async function remove(submit: Submit, exchange: Exchange) {
  const name = exchange.param('name');
  return submit(exchange, {
    forgetsVolumes: booleanParameter(exchange, 'forget-volumes'),
    candidateOf(view) {
      const hasObjects = (['service', 'network', 'secret', 'config'] as const).some(
        (table) => Array.from(view.find(table, 'stack', name)).length > 0,
      );
      // A label can have any value, but only a valid name can be stored.
      if (!hasObjects || !STACK_NAME.test(name)) findStack(view, exchange);
      return removalCandidate(view, name);
    },
  });
}

/** A proxy reloads at most once per second. A node that takes longer than this, in milliseconds, delays no client. */
const PROXY_WAIT_MS = 5_000;

async function watchDeployment(ports: ApiPorts, exchange: Exchange) {
  const describe = (view: View) => {
    const stack = findStack(view, exchange);
    const revision = exchange.query.get('revision');
    return describeDeployment(view, stack, revision === null ? latestRecord(stack) : findRecord(stack, revision));
  };
  let status = describe(await consistentView(ports.swarm, exchange.signal));
  if (exchange.query.get('after') === String(status.Index) && isInProgress(status.Revision.State)) {
    await nextChange(ports, stackId(exchange.param('name')), exchange.signal);
    status = describe(requireManager(ports.swarm).view());
  }
  await waitForProxies(ports, status);
  return status;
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

/** Resolves when an object changes, when `MAX_WAIT_MS` have passed, or when the signal aborts. */
async function nextChange({ swarm, clock }: ApiPorts, id: string, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const wake = () => resolve();
  const subscriptions = [
    requireManager(swarm).watch(({ changes }) => {
      if (changes.some((changed) => changed.id === id)) wake();
    }),
    clock.after(MAX_WAIT_MS, wake),
  ];
  signal.addEventListener('abort', wake);
  await promise;
  signal.removeEventListener('abort', wake);
  for (const unsubscribe of subscriptions) unsubscribe();
}

function findStack(view: View, exchange: Exchange): StoredStack {
  const name = exchange.param('name');
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) throw controlError('object-not-found', { object: 'stack', id: name });
  return stack;
}

function findRecord({ Spec, History }: StoredStack, number: string): RevisionRecord {
  const record = History.find((kept) => String(kept.Number) === number);
  if (record !== undefined) return record;
  const kept = History.map((each) => each.Number).join(', ');
  throw controlError('stack-revision-unknown', { name: Spec.Name, number, kept });
}
