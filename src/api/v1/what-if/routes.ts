import { Semaphore } from '../../../base/index.ts';
import type { DomainForecast, DrainEffect, Resilience, WhatIf } from '../../../contract/index.ts';
import {
  describeFileCopies,
  Forecast,
  type ReplicaOutcome,
  type Scenario,
  updateSpec,
  visibleView,
} from '../../../control/index.ts';
import {
  autoscalePolicy,
  isJob,
  type NodeId,
  nameOf,
  type Permissions,
  type Service,
  timestamp,
} from '../../../model/index.ts';
import { serviceStatus } from '../../../status/index.ts';
import { servicesFor, type View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type QueryParams, strictFlag } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers, ParameterOf } from '../handlers.ts';
import { runInSlices } from '../slices.ts';
import { readProtection } from '../volumes/protection.ts';
import { DomainAnalysis, worstPerHost } from './domains.ts';
import { RecentSurveys } from './recent-surveys.ts';
import { describePrediction, findRisks } from './report.ts';
import { type PredictionWithStandbys, predictWithStandbys, type Relocation, relocationsOf } from './standbys.ts';

/** Each analysis holds a copy of the state's indexes, so further requests wait. */
const MAX_CONCURRENT_SCENARIOS = 2;

/** Trying each node of a large cluster takes minutes. It has its own limit, so that no single scenario waits for it. */
const MAX_CONCURRENT_SURVEYS = 1;

/** The number of replicas that a scenario may add. Each one is a task in the manager's memory during the analysis. */
const MAX_ADDED_REPLICAS = 10_000;

type Predict = (scenario: Scenario) => Generator<undefined, PredictionWithStandbys>;
/** `initial` is the state that all predictions start from. */
type Analysis<Result> = (predict: Predict, initial: View) => Generator<undefined, Result>;

export function whatIfHandlers(ports: ApiPorts) {
  const scenarios = new Semaphore(MAX_CONCURRENT_SCENARIOS);
  const surveys = new Semaphore(MAX_CONCURRENT_SURVEYS);
  const recentSurveys = new RecentSurveys(ports.clock);

  /** `prepare` validates the request against the current state, before the state is copied. */
  const analyze = <Result>(
    limit: Semaphore,
    { signal, identity }: Exchange,
    prepare: (view: View) => Analysis<Result>,
  ) =>
    limit.run(async () => {
      const protection = await readProtection(ports, identity?.permissions);
      const view = await consistentView(ports.swarm, signal);
      const analysis = prepare(view);
      const forecast = await runInSlices(
        Forecast.of(view, requireManager(ports.swarm).storeNow(), ports.random),
        signal,
      );
      const predict: Predict = (scenario) => predictWithStandbys(forecast, scenario, protection);
      return await runInSlices(analysis(predict, forecast.view), signal);
    }, signal);

  const survey = (exchange: Exchange) =>
    analyze(surveys, exchange, (view) => {
      const permissions = exchange.identity?.permissions;
      const Unconverged = unconvergedNames(view, permissions);
      const domains = new DomainAnalysis(view, visibleView(view, permissions));
      return function* (predict, initial) {
        return { ...(yield* tryEachNode(predict, initial, domains)), Unconverged } satisfies Resilience;
      };
    });

  return {
    'GET /what-if': (exchange) =>
      analyze(scenarios, exchange, (view) => {
        const permissions = exchange.identity?.permissions;
        const scenario = parseScenario(visibleView(view, permissions), exchange.queryParams);
        const Unconverged = unconvergedNames(view, permissions);
        const domains = new DomainAnalysis(view, visibleView(view, permissions));
        return function* (predict, initial) {
          const prediction = yield* predict(scenario);
          return {
            ...describePrediction(initial, scenario, prediction, domains, permissions),
            Unconverged,
          } satisfies WhatIf;
        };
      }).then(json),
    'GET /resilience': async (exchange) => {
      if (!strictFlag(exchange.queryParams, 'recent')) return json(await survey(exchange));
      const view = await consistentView(ports.swarm, exchange.signal);
      return json(await recentSurveys.get(view, exchange.identity?.permissions, () => survey(exchange)));
    },
    'GET /nodes/{id}/drain-preview': (exchange) =>
      analyze(scenarios, exchange, (view) => {
        const { ID } = findObject(view, 'node', exchange.param('id'));
        return function* (predict) {
          return drainEffects(yield* predict({ drain: [ID] }));
        };
      }).then(json),
  } satisfies Handlers;
}

/** Names the services for which a prediction starts from a better state than the real one. */
function unconvergedNames(view: View, permissions: Permissions | undefined): string[] {
  const isShort = (service: Service) => {
    const { RunningTasks, DesiredTasks } = serviceStatus(view, service);
    return !isJob(service.Spec) && RunningTasks < DesiredTasks;
  };
  return servicesFor(visibleView(view, permissions), 'drains')
    .filter(isShort)
    .map((service) => nameOf('service', service))
    .sort();
}

function* tryEachNode(
  predict: Predict,
  initial: View,
  domains: DomainAnalysis,
): Generator<undefined, Omit<Resilience, 'Unconverged'>> {
  const nodes = [...initial.list('node')].filter(({ Status }) => Status.State !== 'down');
  const weak: Resilience['Nodes'] = [];
  let Domains: DomainForecast[] = [];
  for (const node of nodes) {
    const lose = [node.ID];
    const prediction = yield* predict({ lose });
    const Risks = [...domains.risks(lose), ...findRisks(initial, prediction)];
    Domains = worstPerHost([...Domains, ...domains.predict(lose, prediction)]);
    if (Risks.length > 0) weak.push({ ID: node.ID, Name: nameOf('node', node), Risks });
  }
  return {
    Survives: !weak.some(({ Risks }) => Risks.some(({ Critical }) => Critical)),
    NodesTried: nodes.length,
    ...(Domains.length > 0 && { Domains }),
    Nodes: weak.sort((a, b) => a.Name.localeCompare(b.Name, 'en', { numeric: true })),
  };
}

function drainEffects({ services, relocations }: PredictionWithStandbys): readonly DrainEffect[] {
  const outcomeOf = ({ kind, lostData }: ReplicaOutcome): DrainEffect['Outcome'] => {
    if (kind === 'stops' || kind === 'pending') return kind;
    return lostData === undefined ? 'moves' : 'moves-without-data';
  };
  return services.flatMap(({ service, replicas }) => {
    const running = replicas.filter(({ from }) => from !== undefined);
    const lostFiles = describeFileCopies(service);
    return Array.from(Map.groupBy(running, outcomeOf), ([Outcome, group]): DrainEffect => {
      const tasks = { ServiceID: service.ID, Tasks: group.length };
      if (Outcome === 'moves' && lostFiles !== undefined)
        return { ...tasks, Outcome: 'moves-without-data', Reason: `it ${lostFiles}` };
      return {
        ...tasks,
        Outcome,
        ...(group.every(({ usesStandby }) => usesStandby) && { UsesStandby: true }),
        Reason: drainReason(group[0], relocationsOf(relocations, service)),
      };
    });
  });
}

function drainReason(replica: ReplicaOutcome | undefined, relocations: readonly Relocation[]): string {
  const obstacle = relocations.find((relocation) => relocation.obstacle !== undefined)?.obstacle;
  if (replica?.usesStandby) return 'its standby takes over, with all data';
  if (obstacle !== undefined && (replica?.kind === 'pending' || replica?.lostData !== undefined))
    return `its standby cannot take over: ${obstacle}`;
  if (replica?.lostData === undefined) return replica?.reason ?? 'another node can take it';
  return replica.reason ?? 'the volumes stay on this node';
}

function parseScenario(view: View, query: QueryParams<ParameterOf<'GET /what-if'>>): Scenario {
  const nodesNamed = (parameter: 'drain' | 'lose') =>
    query.getAll(parameter).map((reference) => findObject(view, 'node', reference).ID);
  const labeled = [...new Set(query.getAll('lose-label'))].flatMap((label) => nodesWithLabel(view, label));
  const lose = [...new Set([...nodesNamed('lose'), ...labeled])];
  const drain = [...new Set(nodesNamed('drain'))];
  const scalings = query.getAll('scale').map((text) => parseScaling(view, text));
  for (const [service, { length }] of Map.groupBy(scalings, ({ service }) => service))
    if (length > 1) throw apiError('what-if-scaled-twice', { service: nameOf('service', service) });
  if (lose.length + drain.length + scalings.length === 0) throw apiError('what-if-empty');
  const added = scalings.map(
    ({ service, replicas }) => replicas - Number(service.Spec.Mode?.Replicated?.Replicas ?? 0),
  );
  if (added.reduce((sum, count) => sum + Math.max(0, count), 0) > MAX_ADDED_REPLICAS)
    throw apiError('what-if-too-large', { limit: MAX_ADDED_REPLICAS });
  return { lose, drain, writes: scalings.map(({ service, replicas }) => scale(service, replicas)) };
}

function nodesWithLabel(view: View, label: string): readonly NodeId[] {
  const [, key, value] = /^([^=]+)=(.*)$/s.exec(label) ?? [];
  if (key === undefined) throw apiError('what-if-invalid', { text: label, expected: 'a node label such as zone=a' });
  const nodes = [...view.list('node')].filter(({ Spec }) => Spec.Labels?.[key] === value);
  if (nodes.length === 0) throw apiError('what-if-label-unused', { label });
  return nodes.map(({ ID }) => ID);
}

function parseScaling(view: View, text: string): { readonly service: Service; readonly replicas: number } {
  const [, name, count] = /^([^=]+)=(\d{1,9})$/.exec(text) ?? [];
  if (name === undefined) throw apiError('what-if-invalid', { text, expected: 'a replica count such as web=50' });
  const service = findObject(view, 'service', name);
  if (service.Spec.Mode?.Replicated === undefined)
    throw apiError('what-if-invalid', { text, expected: 'the replica count of a replicated service' });
  const replicas = Number(count);
  const policy = autoscalePolicy(service.Spec);
  if (policy !== undefined && (replicas < policy.min || replicas > policy.max))
    throw apiError('what-if-invalid', {
      text,
      expected: `within the service's autoscaling bounds of ${policy.min} to ${policy.max} replicas`,
    });
  return { service, replicas };
}

function scale(requested: Service, Replicas: number): NonNullable<Scenario['writes']>[number] {
  return (view, { now }) => {
    const service = view.get('service', requested.ID) ?? requested;
    const spec = { ...service.Spec, Mode: { Replicated: { Replicas } } };
    const update = { spec, credentials: service.Internal.Credentials, replicas: Replicas };
    return { preconditions: [], changes: [updateSpec(view, service, update, timestamp(now))] };
  };
}
