import { compareText, type Instant, Semaphore } from '../../../base/index.ts';
import type { RebalancePlan } from '../../../contract/index.ts';
import {
  findObstacle,
  planMoves,
  RuleGraph,
  rebalanceCancellation,
  rebalanceStart,
  stackOf,
  visibleView,
} from '../../../control/index.ts';
import { isReplicated } from '../../../control/replicas/tasks/index.ts';
import { MAX_MOVES, nameOf, type Permissions, type Service, type TaskMove } from '../../../model/index.ts';
import { rebalancedServices, summarizeRebalance } from '../../../status/index.ts';
import { storeError, type Transaction, type View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { runInSlices } from '../slices.ts';

/** Each plan holds the reservations of all tasks, so further requests wait. */
const MAX_CONCURRENT_PLANS = 2;

export function rebalanceHandlers({ swarm }: ApiPorts) {
  const plans = new Semaphore(MAX_CONCURRENT_PLANS);

  const write = async (exchange: Exchange, decide: (view: View, service: Service, now: Instant) => Transaction) => {
    const find = (view: View) => findObject(view, 'service', exchange.param('id'));
    await commit(swarm, exchange.signal, 'service', (view, now) => decide(view, find(view), now));
    const view = await consistentView(swarm, exchange.signal);
    const status = summarizeRebalance(view, find(view));
    if (status === undefined) throw storeError('concurrent-update', { object: 'the service' });
    return json(status);
  };

  return {
    'GET /rebalance/plan': ({ signal, identity, queryParams: query }) =>
      plans.run(async () => {
        const view = await consistentView(swarm, signal);
        const services = selectServices(view, identity?.permissions, query.getAll('service'));
        return json(await runInSlices(makePlan(view, services, requireManager(swarm).storeNow()), signal));
      }, signal),
    'GET /rebalance': async ({ signal, identity }) => {
      const view = await consistentView(swarm, signal);
      const services = rebalancedServices(view, identity?.permissions);
      return json(services.flatMap((service) => summarizeRebalance(view, service) ?? []));
    },
    'POST /services/{id}/rebalance': async (exchange, { Moves }) => {
      // The cast only brands the IDs, which `rebalanceStart` looks up.
      return write(exchange, (view, service, now) => rebalanceStart(view, service, Moves as TaskMove[], now));
    },
    'POST /services/{id}/rebalance/cancel': (exchange) => write(exchange, rebalanceCancellation),
  } satisfies Handlers;
}

/** A user who operates no stack gets a plan for the services that they can see. */
function selectServices(view: View, permissions: Permissions | undefined, names: readonly string[]): Service[] {
  const visible = visibleView(view, permissions);
  if (names.length > 0) return [...new Set(names.map((name) => findObject(visible, 'service', name)))];
  const replicated = [...visible.list('service')].filter(isReplicated);
  if (permissions?.operatesAnyStack !== true) return replicated;
  return replicated.filter((service) => permissions.operates(stackOf(service)));
}

function* makePlan(view: View, selected: readonly Service[], now: Instant): Generator<undefined, RebalancePlan> {
  const services: Service[] = [];
  const Skipped: RebalancePlan['Skipped'] = [];
  const rules = new RuleGraph(view);
  for (const service of selected.toSorted((a, b) => compareText(nameOf('service', a), nameOf('service', b)))) {
    const obstacle = findObstacle(view, service, rules);
    if (obstacle === undefined) services.push(service);
    else Skipped.push({ ...identify(service), Reason: obstacle.reason, IsTemporary: obstacle.isTemporary });
    yield;
  }
  const plans = yield* planMoves(view, { services, now, maxMoves: MAX_MOVES });
  const Services = services.flatMap((service) => {
    const Moves = (plans.get(service.ID) ?? []).map(({ task, from, to }) => ({
      Task: task.ID,
      Slot: task.Slot,
      FromName: nameOf('node', from),
      To: to.ID,
      ToName: nameOf('node', to),
    }));
    return Moves.length === 0 ? [] : [{ ...identify(service), Moves, IsPartial: Moves.length >= MAX_MOVES }];
  });
  return { Services, Skipped };
}

const identify = (service: Service) => ({ ID: service.ID, Name: nameOf('service', service) });
