import type { Clock } from '../base/index.ts';
import type { Measures } from '../daemon/metrics/measures.ts';
import type { EngineContext, NodeEngine } from './runtime/node-engine.ts';

export interface MemberContext extends EngineContext {
  readonly node: NodeEngine;
  /** For certificates. */
  readonly wall: Pick<Clock, 'now'>;
  readonly measures: Measures;
  /** Ends the process. */
  readonly fatal: (error: Error) => void;
}
