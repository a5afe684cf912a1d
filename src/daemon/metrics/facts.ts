import type { EngineInfo } from '../../api/index.ts';
import type { MemberReport } from '../../node/lifecycle/member-report.ts';
import type { Measures } from './measures.ts';

/** All that the metrics of one answer are made of. */
export interface Facts {
  readonly version: string;
  readonly measures: Measures;
  readonly isReady: boolean;
  /** While the node is in a swarm. */
  readonly member: MemberReport | undefined;
  /** What the container engine says of itself; absent where it does not, and while the daemon starts. */
  readonly engine: EngineInfo | undefined;
}
