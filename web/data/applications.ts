// Combines the stacks, their routes and the status into what the first page shows.
import { parentStackOf } from '../../src/model/access/preview-name.ts';
import { type Finding, worstFirst } from './findings.ts';
import { compare } from './format.ts';
import { isInProgress, revisionState } from './stacks.ts';
import type { State } from './states.ts';
import type { ClusterStatus, IngressStatus, ServiceSummary, StackSummary } from './types.ts';

type Route = IngressStatus['Routes'][number];

export interface Application {
  /** The services outside stacks count as one application without a name. */
  readonly name: string | undefined;
  readonly state: State;
  readonly summary: StackSummary | undefined;
  readonly services: readonly ServiceSummary[];
  readonly routes: ReadonlyArray<{ readonly route: Route; readonly state: State }>;
  readonly findings: readonly Finding[];
  readonly previews: readonly Application[];
}

interface Sources {
  readonly status: ClusterStatus;
  readonly ingress: IngressStatus | undefined;
  readonly stacks: readonly StackSummary[];
  readonly services: readonly ServiceSummary[];
  readonly findings: readonly Finding[];
}

const UNKNOWN: State = { tone: 'idle', label: 'Unknown' };
const DOWN: State = { tone: 'bad', label: 'Down' };

/** Returns the applications, worst first. A preview is part of its stack's entry, if the user can see that. */
export function applicationsOf({ status, ingress, stacks, services, findings }: Sources): Application[] {
  const servicesByStack = Map.groupBy(services, ({ Stack }) => Stack);
  const summaries = new Map<string | undefined, StackSummary>(stacks.map((stack) => [stack.Name, stack]));
  const routes = ingress?.Routes.filter(({ Withheld }) => !Withheld).map((route) => ({
    route,
    state: routeState(route, ingress, status),
  }));
  const routesByStack = Map.groupBy(routes ?? [], ({ route }) => route.Stack);
  const findingsByStack = Map.groupBy(findings.filter(isOfApplication), ({ stack }) => stack);
  const namesByParent = Map.groupBy(servicesByStack.keys(), (name) => {
    const parent = parentStackOf(name);
    return servicesByStack.has(parent) ? parent : undefined;
  });
  const describe = (name: string | undefined): Application => {
    const parts = {
      name,
      summary: summaries.get(name),
      services: servicesByStack.get(name) ?? [],
      routes: (routesByStack.get(name) ?? []).sort((a, b) => worstFirst(a.state, b.state)),
      findings: findingsByStack.get(name) ?? [],
      previews: name === undefined ? [] : (namesByParent.get(name) ?? []).map(describe),
    };
    return {
      ...parts,
      state: status.Quorum.Available ? (failoverState(status, name) ?? applicationState(parts)) : UNKNOWN,
    };
  };
  const applications = (namesByParent.get(undefined) ?? []).map(describe);
  return applications.sort((a, b) => worstFirst(a.state, b.state) || compare(a.name ?? '', b.name ?? ''));
}

/** Without a stack, only the entry of a service is known to belong to one. */
function isOfApplication({ stack, serviceId }: Finding): boolean {
  return stack !== undefined || serviceId !== undefined;
}

/** Returns the findings that none of the applications shows. */
export function otherFindings(findings: readonly Finding[], applications: readonly Application[]): Finding[] {
  const displayed = new Set(applications.flatMap((each) => [each, ...each.previews]).flatMap((each) => each.findings));
  return findings.filter((finding) => !displayed.has(finding));
}

/** The cluster knows what its proxies and tasks report. It does not request the URL from outside. */
function routeState(route: Route, ingress: IngressStatus, status: ClusterStatus): State {
  const { Quorum, Warnings, Failovers = [] } = status;
  const hasProblem = (key: string) => Warnings.some(({ Key }) => Key === key);
  const needsTasks = !route.Maintenance && route.RedirectTo === undefined;
  if (!Quorum.Available) return UNKNOWN;
  if (!ingress.Enabled) return { tone: 'warn', label: 'Ingress disabled' };
  if (route.Omitted || hasProblem('outage/ingress')) return DOWN;
  // A route fails with the database behind it, although its own tasks are ready, and its proxies may have seen no request yet.
  const failovers = Failovers.filter(({ Stack, Services }) =>
    Stack === undefined ? Services.includes(route.Service) : Stack === route.Stack,
  );
  if (needsTasks && failovers.length > 0) return expectedReturn(failovers);
  if (needsTasks && route.Tasks === 0)
    return hasProblem(`route/${route.ServiceID}`) ? { tone: 'warn', label: 'No ready task' } : DOWN;
  if (needsTasks && hasProblem(`outage/${route.ServiceID}`)) return { tone: 'bad', label: 'Failing' };
  const lacksData = Warnings.some(
    ({ Key = '', Stack }) => /^failover\/[^/]+$/.test(Key) && Stack !== undefined && Stack === route.Stack,
  );
  if (needsTasks && lacksData) return { tone: 'warn', label: 'May be failing' };
  const hasProxy = ingress.Nodes.some((node) => node.State === 'running');
  if (!hasProxy || ingress.FloatingAddress?.Holders.length === 0) return { tone: 'warn', label: 'May be unreachable' };
  if (route.Certificate?.Problem) return { tone: 'warn', label: `Certificate ${route.Certificate.State}` };
  if (route.Maintenance) return { tone: 'idle', label: 'Maintenance' };
  return { tone: 'good', label: needsTasks ? 'Responds' : 'Redirects' };
}

function expectedReturn(failovers: NonNullable<ClusterStatus['Failovers']>): State {
  const seconds = Math.max(...failovers.map(({ RemainingSeconds }) => RemainingSeconds));
  return { tone: 'bad', label: seconds === 0 ? 'Back shortly' : `Back in about ${seconds} s` };
}

function failoverState({ Failovers = [] }: ClusterStatus, stack: string | undefined): State | undefined {
  return Failovers.some(({ Stack }) => Stack === stack) ? { tone: 'bad', label: 'Failing over' } : undefined;
}

function applicationState({ summary, services, routes, findings }: Omit<Application, 'state'>): State {
  const routeTones = routes.map(({ state }) => state.tone);
  const tones = new Set([...routeTones, ...findings.map(({ tone }) => tone)]);
  const isRunning = services.some(({ RunningTasks }) => RunningTasks > 0);
  if (routeTones.includes('bad') || (routes.length === 0 && tones.has('bad') && !isRunning)) return DOWN;
  if (tones.has('bad') || tones.has('warn')) return { tone: 'warn', label: 'Needs attention' };
  if (summary?.Latest && isInProgress(summary.Latest)) return revisionState(summary.Latest);
  if (tones.has('busy')) return { tone: 'busy', label: 'Starting' };
  return isRunning ? { tone: 'good', label: 'Healthy' } : { tone: 'idle', label: 'No tasks' };
}
