import type { Explanation, PortConfig, Service, ServiceSpec, StackProtection } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Fact } from '../../runtime/fact.ts';
import type { Finding } from '../../runtime/write-context.ts';
import type { Origin } from './origin.ts';
import { liveSpecs } from './stack-state.ts';

/** The state before and after the write of one service. */
export interface ProposedWrite {
  readonly view: View;
  readonly origin: Origin;
  /** It is undefined if the write creates the service. */
  readonly live: Service | undefined;
  /** The next spec in its stored form, with what the earlier rules have kept. */
  readonly spec: ServiceSpec;
  /** It is present exactly if the origin is a `PlannedOrigin`. */
  readonly plan?: PlanContext;
}

/** What a plan knows about a service, beyond its spec. */
export interface PlanContext {
  /** All services of the revision. */
  readonly specs: readonly ServiceSpec[];
  /** The services of the stack's last release that no longer exist, as after `stack rm`. The stack still has what they had. */
  readonly removedSpecs: readonly ServiceSpec[];
  /** The services from which this one takes over a volume, as after a rename. */
  readonly predecessors: readonly ServiceSpec[];
  /** In a spec, these look like the ports on 0.0.0.0. */
  readonly portsWithoutAddress: readonly PortConfig[];
  /** The database or the cache that the image starts, if any. */
  readonly dataStore: Fact<string | undefined>;
  /** The key `x-ruche`. */
  readonly protection: StackProtection;
  /** The host paths that the nodes have reported without any files. */
  readonly emptyPaths: ReadonlySet<string>;
  readonly allowsEmptyVolumes: boolean;
  /** What the user gives up, each as `CODE:NAME`. */
  readonly accepted: readonly string[];
}

/** One way in which a write breaks a rule. Its texts do not name the service. */
export interface Violation {
  readonly code: Finding['code'];
  /** What is wrong, and how to go on. Only a violation that every origin keeps has none. */
  readonly problem?: Explanation;
  /** The `CODE:NAME` with which the user of a plan gives the thing up. It does not end a refusal. */
  readonly accept?: string;
  /** Returns a spec that no longer breaks the rule. */
  readonly keep?: (spec: ServiceSpec) => ServiceSpec;
  /** Tells the user what was kept. */
  readonly keptNote?: string;
  /** Tells a user without a plan how to give that up. */
  readonly optOut?: string;
}

/** A function of the state before and after a write. It has no side effects, and does not know what follows from its result. */
export type Check = (write: ProposedWrite) => readonly Violation[];

/** Returns the specs of the stack before and after a write. */
export function stackAround({ view, live, spec, plan }: ProposedWrite): Record<'before' | 'after', ServiceSpec[]> {
  const isOther = ({ Name }: ServiceSpec) => Name !== spec.Name;
  const others = liveSpecs(view, live?.Spec ?? spec).filter(isOther);
  return {
    before: [...(live === undefined ? [] : [live.Spec]), ...others, ...(plan?.removedSpecs ?? [])],
    after: [spec, ...(plan?.specs.filter(isOther) ?? others)],
  };
}

/** Returns the spec that a write replaces. A service that a plan creates again replaces the one that was removed. */
export function earlierSpec({ live, spec, plan }: ProposedWrite): ServiceSpec | undefined {
  return live?.Spec ?? plan?.removedSpecs.find(({ Name }) => Name === spec.Name);
}

export function withLabels(spec: ServiceSpec, labels: Readonly<Record<string, string>>): ServiceSpec {
  return { ...spec, Labels: { ...spec.Labels, ...labels } };
}
