import { compareText, type Instant, Semaphore } from '../../../base/index.ts';
import {
  type RebalancePlan,
  rebalanceListSchema,
  rebalancePlanSchema,
  rebalanceRequestSchema,
  rebalanceStatusSchema,
} from '../../../contract/index.ts';
import {
  findObstacle,
  planMoves,
  RuleGraph,
  rebalanceCancellation,
  rebalanceStart,
  stackOf,
  visibleView,
} from '../../../control/index.ts';
import { isReplicated } from '../../../control/tasks/index.ts';
import { MAX_MOVES, nameOf, type Permissions, type Service, type TaskMove } from '../../../model/index.ts';
import { rebalancedServices, summarizeRebalance } from '../../../status/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { readRequest } from '../../access/requests.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { route, unboundedRoute } from '../../http/route.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';
import { runInSlices } from '../slices.ts';

/** Each plan holds the reservations of all tasks, so further requests wait. */
const MAX_CONCURRENT_PLANS = 2;

/** `MAX_MOVES` moves take about 40 KB. */
const MAX_REQUEST_BYTES = 128 * 1024;

export function rebalanceOperations({ swarm }: ApiPorts): readonly Operation[] {
  const plans = new Semaphore(MAX_CONCURRENT_PLANS);

  const write = async (exchange: Exchange, decide: (view: View, service: Service, now: Instant) => Transaction) => {
    const find = (view: View) => findObject(view, 'service', exchange.param('id'));
    await commit(swarm, exchange.signal, 'service', (view, now) => decide(view, find(view), now));
    const view = await consistentView(swarm, exchange.signal);
    return json(summarizeRebalance(view, find(view)));
  };

  return [
    {
      id: 'planRebalance',
      summary: 'List the moves that would restore the spread of tasks',
      query: {
        service: 'A service to move. It can be repeated. The default is all services that the caller operates.',
      },
      response: rebalancePlanSchema,
      route: unboundedRoute('GET /ruche/v1/rebalance/plan', 'cluster', 'read', ({ signal, identity, query }) =>
        plans.run(async () => {
          const view = await consistentView(swarm, signal);
          const services = selectServices(view, identity?.permissions, query.getAll('service'));
          return json(await runInSlices(makePlan(view, services, requireManager(swarm).storeNow()), signal));
        }, signal),
      ),
    },
    {
      id: 'listRebalancings',
      summary: 'Get the current or last rebalancing of each service that has had one',
      response: rebalanceListSchema,
      route: route('GET /ruche/v1/rebalance', 'cluster', 'read', async ({ signal, identity }) => {
        const view = await consistentView(swarm, signal);
        const services = rebalancedServices(view, identity?.permissions);
        return json(services.flatMap((service) => summarizeRebalance(view, service) ?? []));
      }),
    },
    {
      id: 'startRebalance',
      summary: "Start the moves of a service's plan. The leader carries them out",
      request: rebalanceRequestSchema,
      response: rebalanceStatusSchema,
      route: route('POST /ruche/v1/services/{id}/rebalance', 'service', 'update', async (exchange) => {
        const { Moves } = await readRequest(exchange, rebalanceRequestSchema, MAX_REQUEST_BYTES);
        // The cast only brands the IDs, which `rebalanceStart` looks up.
        return write(exchange, (view, service, now) => rebalanceStart(view, service, Moves as TaskMove[], now));
      }),
    },
    {
      id: 'cancelRebalance',
      summary: 'Cancel the remaining moves of a service',
      response: rebalanceStatusSchema,
      route: route('POST /ruche/v1/services/{id}/rebalance/cancel', 'service', 'update', (exchange) =>
        write(exchange, rebalanceCancellation),
      ),
    },
  ];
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
