/**
 * Explains a deadlock at startup. The members of a cluster such as etcd become healthy only after they have reached
 * each other, but DNS lists only healthy tasks.
 */
import { formatList } from '../../../../base/index.ts';
import {
  desiredReplicas,
  failsReadiness,
  isHealthReason,
  isJob,
  isTerminal,
  labelValue,
  type ServiceProgress,
  type ServiceSpec,
  type StoredStack,
  taskStartPeriodMs,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { hasCheck } from '../../../replicas/state/index.ts';
import { nameOfSpec } from '../revisions/lookup.ts';
import { dnsNamesOf, settingsOf } from '../revisions/service-names.ts';

export interface MemberAdvice {
  readonly names: readonly string[];
  readonly message: string;
  /** For how long the members may just be starting, in milliseconds. It is 0 if they name each other. */
  readonly startPeriodMs: number;
}

/** Reports whether the task that a deployment waits for runs, but has yet to pass its health check or its probes. */
export function awaitsCheck(view: View, { TaskID }: ServiceProgress): boolean {
  const status = view.get('task', TaskID ?? '')?.Status;
  if (status === undefined || status.Err !== undefined || isTerminal(status.State)) return false;
  return isHealthReason(status.Reason) || failsReadiness(status);
}

/** Returns the settings that let the unready services of a deployment reach each other, if they may be waiting for that. */
export function adviseMembers(view: View, { Deployment }: StoredStack): MemberAdvice | undefined {
  if (Deployment.Rollback !== undefined) return undefined;
  const unready = Deployment.Services.flatMap((entry) => {
    const spec = view.byName('service', entry.Name)[0]?.Spec;
    const isUnready = (entry.State === 'rolling' || entry.State === 'failed') && entry.Ready === 0;
    if (spec === undefined || !isUnready || isJob(spec) || isReachableWhileStarting(spec)) return [];
    const isWaiting = awaitsCheck(view, entry);
    const words = new Set(settingsOf(spec).split(/[^\w.-]+/));
    return isWaiting || hasCheck(spec) ? { entry, spec, isWaiting, words } : [];
  });
  type Member = (typeof unready)[number];
  // A service often has its own name in its command, so only `tasks.NAME` shows that its replicas look for each other.
  const refersTo = (from: Member, to: Member) =>
    dnsNamesOf(to.spec).some((name) => from.words.has(`tasks.${name}`) || (from !== to && from.words.has(name)));
  const linked = unready.filter((one) => unready.some((other) => refersTo(one, other) && refersTo(other, one)));
  const waiting = unready.filter(({ isWaiting }) => isWaiting);
  const hasNewReplicas = waiting.some(({ entry, spec }) => entry.Action === 'create' && desiredReplicas(spec) > 1);
  if (linked.length === 0 && waiting.length < 2 && !hasNewReplicas) return undefined;
  const specs = (linked.length > 0 ? linked : waiting).map(({ spec }) => spec);
  const startPeriodMs = linked.length > 0 ? 0 : Math.max(...specs.map(taskStartPeriodMs));
  return { names: specs.map(nameOfSpec), message: describeSettings(specs), startPeriodMs };
}

function isReachableWhileStarting(spec: ServiceSpec): boolean {
  return labelValue(spec, 'ruche.dns.publish-unhealthy') && spec.EndpointSpec?.Mode === 'dnsrr';
}

function describeSettings(specs: readonly ServiceSpec[]): string {
  const settings = 'deploy: {endpoint_mode: dnsrr, labels: {ruche.dns.publish-unhealthy: "true"}}';
  const advice = `By default, the tasks of ${formatList(specs.map(nameOfSpec))} can be reached by name only once they are healthy. If they need each other for that, set ${settings}`;
  // The routing mesh needs a virtual IP address, which `dnsrr` takes away.
  const port = specs
    .flatMap((spec) => spec.EndpointSpec?.Ports ?? [])
    .find(({ PublishMode }) => PublishMode !== 'host');
  if (port === undefined) return `${advice}.`;
  const published = port.PublishedPort ? `published: ${port.PublishedPort}, ` : '';
  return `${advice}, and publish their ports on their own nodes, as in ports: [{target: ${port.TargetPort}, ${published}mode: host}].`;
}
