import type { Commit, Transaction } from '../../store/index.ts';
import type { MemberContext } from '../context.ts';
import type { Member } from './member-file.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

export interface MemberHooks {
  readonly onCommit: (commit: Commit) => void;
  readonly onSession: () => void;
  /** The cluster does not know the node any more. */
  readonly onRemoved: (reason: string) => void;
  /** Writes down what the node is now; it is durable when this resolves. */
  readonly keep: (member: Member) => Promise<void>;
}

export interface LiveMemberOptions extends MemberHooks {
  readonly context: MemberContext;
  readonly directory: SwarmDirectory;
  readonly member: Member;
  /** The first entry of the swarm that this node begins. */
  readonly first?: Transaction | undefined;
  /** Of a manager whose keys are locked. */
  readonly unlockKey?: string | undefined;
}
