import type { Explanation, Service, ServiceSpec } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Finding } from '../../runtime/write-context.ts';
import type { Origin } from './origin.ts';

/** The state before and after the write of one service. */
export interface ProposedWrite {
  readonly view: View;
  readonly origin: Origin;
  /** It is undefined if the write creates the service. */
  readonly live: Service | undefined;
  /** The next spec in its stored form, with what the earlier rules have kept. */
  readonly spec: ServiceSpec;
}

/** One way in which a write breaks a rule. Its texts do not name the service. */
export interface Violation {
  readonly code: Finding['code'];
  /** What is wrong, and how to go on. Only a violation that every origin keeps has none. */
  readonly problem?: Explanation;
  /** Returns a spec that no longer breaks the rule. */
  readonly keep?: (spec: ServiceSpec) => ServiceSpec;
  /** Tells the user what was kept. */
  readonly keptNote?: string;
}

/** A function of the state before and after a write. It has no side effects, and does not know what follows from its result. */
export type Check = (write: ProposedWrite) => readonly Violation[];
