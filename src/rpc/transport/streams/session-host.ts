import type { RucheError } from '../../../base/index.ts';
import type { From } from '../../protocol/method.ts';
import type { Pool } from './byte-budget.ts';
import type { Service } from './server.ts';
import type { Session } from './session.ts';

/** What the other side may ask for; a stranger much less than a node. */
export interface SessionLimits {
  /** Calls and streams that are worked on at once. */
  readonly served: number;
  /** Calls and streams in a second, refused ones too: then it is cut. */
  readonly asked: number;
  /** Bytes that wait for a side that does not read: then it is cut. */
  readonly waitingBytes: number;
  /** Where its unfinished messages come from a pool that it shares with others. */
  readonly unfinished?: Pool;
}

/** Whose connection it is: knows what the other side may do, and hears what it did. */
export interface SessionHost {
  /** Throws why the other side may not call this. */
  admit(name: string, session: Session): { readonly service: Service; readonly from: From };
  /** Both have said who they are, and understand each other. */
  greeted(session: Session): void;
  /** The other side did what it must not. */
  refused(session: Session, method: string | undefined, why: RucheError): void;
  /** A handler failed, which is a bug here. */
  failed(method: string, error: unknown): void;
  /** The other side needs a bulk connection and can't open one itself. */
  dial(session: Session): void;
  closed(session: Session, why: RucheError): void;
}
