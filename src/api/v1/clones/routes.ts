import { assert, type Instant, waitUntil } from '../../../base/index.ts';
import type { CloneInfo } from '../../../contract/index.ts';
import {
  type CloneRequest,
  cloneCreation,
  cloneEnd,
  cloneImpossible,
  cloneRenewal,
  controlError,
  drillStateOf,
  isCloneActive,
  newCloneNames,
  requireRepository,
  runningRelease,
} from '../../../control/index.ts';
import { advise, type Clone, cloneId } from '../../../model/index.ts';
import { describeClone } from '../../../status/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { authorizeClone } from '../../access/clone-rules.ts';
import { principalOf } from '../../access/identity.ts';
import { denied } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { planOnly } from '../stacks/routes.ts';
import { booleanParameter, userOf } from '../stacks/submit.ts';
import { prepareExec } from './open.ts';
import { prepareRehearsal } from './rehearse.ts';

/** The progress of a clone also changes while its record does not, so a waiting request returns after this time. */
const MAX_WAIT_MS = 1_000;

export function cloneHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  const describe = (exchange: Exchange) => {
    const view = requireManager(swarm).view();
    return describeClone(view, findClone(view, exchange));
  };
  const change = async (exchange: Exchange, write: (clone: Clone, now: Instant) => Transaction) => {
    await commit(swarm, exchange.signal, 'the clone', (view, now) => {
      const clone = findClone(view, exchange);
      const { Stack } = clone.Spec;
      if (exchange.identity?.permissions.operates(Stack) === false)
        throw denied(`you are not an operator of stack ${Stack}`);
      return isCloneActive(clone) ? write(clone, now) : { preconditions: [], changes: [] };
    });
    return json(describe(exchange));
  };
  return {
    'GET /clones': async ({ signal, identity, queryParams: query }) => {
      const view = await consistentView(swarm, signal);
      const isListed = ({ Spec: { Stack, Purpose } }: Clone) =>
        (query.get('stack') ?? Stack) === Stack &&
        (query.get('purpose') ?? Purpose) === Purpose &&
        (identity?.permissions.views(Stack) ?? true);
      const clones = [...view.list('clone')].filter(isListed).sort((a, b) => a.Status.StartedAt - b.Status.StartedAt);
      return json(clones.map((clone) => describeClone(view, clone)));
    },
    'POST /clones': async (exchange, body) => {
      const request = await prepareExec(ports, exchange, body);
      return json(await create(ports, exchange, () => ({ ...request, hasLease: true })));
    },
    'POST /stacks/{name}/rehearse': async (exchange, body) => {
      const hasLease = booleanParameter(exchange, 'lease');
      const request = await prepareRehearsal(ports, exchange, await planOnly(ports, exchange, body), body);
      return json(
        request === undefined ? {} : { Clone: await create(ports, exchange, () => ({ ...request, hasLease })) },
      );
    },
    'POST /stacks/{name}/drill': async (exchange) => {
      const hasLease = booleanParameter(exchange, 'lease');
      return json(await create(ports, exchange, (view) => ({ spec: prepareDrill(ports, exchange, view), hasLease })));
    },
    'GET /clones/{name}': async (exchange) => {
      const { signal, queryParams } = exchange;
      await consistentView(swarm, signal);
      const manager = requireManager(swarm);
      const condition = () =>
        String(findClone(manager.view(), exchange).Internal.Revision) !== queryParams.get('after');
      await waitUntil({
        clock: ports.clock,
        timeoutMs: MAX_WAIT_MS,
        signal,
        condition,
        watch: (check) => manager.watch(check),
      });
      return json(describe(exchange));
    },
    'POST /clones/{name}/renew': (exchange) => change(exchange, cloneRenewal),
    'POST /clones/{name}/cancel': (exchange) => {
      const user = userOf(exchange);
      const message = user === undefined ? 'it was canceled' : `it was canceled by ${user}`;
      return change(exchange, (clone, now) => cloneEnd(clone, 'canceled', message, now));
    },
  } satisfies Handlers;
}

function findClone(view: View, exchange: Exchange): Clone {
  const name = exchange.param('name');
  const clone = view.get('clone', cloneId(name));
  if (clone === undefined || exchange.identity?.permissions.views(clone.Spec.Stack) === false)
    throw controlError('object-not-found', { object: 'clone', id: name });
  return clone;
}

function prepareDrill({ random }: ApiPorts, exchange: Exchange, view: View): Clone['Spec'] {
  const stack = exchange.param('name');
  const { Services } = runningRelease(view, stack).content;
  if (Services.length === 0) throw controlError('object-not-found', { object: 'stack', id: stack });
  // The leader chooses the services later, when it has read the repository.
  authorizeClone(view, exchange.identity?.permissions, Services);
  requireRepository(view);
  if (drillStateOf(view, stack).running !== undefined)
    throw cloneImpossible(
      advise`a drill of ${stack} is running; wait for it, or run: ${{ Kind: 'cancel-drill', Stack: stack }}`,
    );
  return { ...newCloneNames(stack, random), Purpose: 'drill' };
}

async function create(ports: ApiPorts, exchange: Exchange, prepare: (view: View) => CloneRequest): Promise<CloneInfo> {
  const { identity, signal } = exchange;
  const User = userOf(exchange);
  let name = '';
  await commit(ports.swarm, signal, 'the clone', (view, now) => {
    const request = prepare(view);
    const spec = { ...request.spec, ...(User !== undefined && { User }) };
    name = spec.Name;
    const snapshots = request.planned?.plan.Stages.flatMap(({ Snapshots }) => Snapshots.map(({ ID }) => ID)) ?? [];
    exchange.subject = { id: undefined, name: spec.Stack, clone: { name, snapshots } };
    return cloneCreation(view, { ...request, spec, principal: identity && principalOf(identity) }, now);
  });
  const view = requireManager(ports.swarm).view();
  const clone = view.get('clone', cloneId(name));
  assert(clone !== undefined, 'a committed clone is in the store', { name });
  return describeClone(view, clone);
}
