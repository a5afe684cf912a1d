/** The user's record of events. The rules see nothing else. */
import type { Invocation, Outcome, Page, Release, Response } from './cluster.ts';

/** The things that a stack has, and that only an explicit line or option gives up. */
export const POSSESSIONS = ['guard', 'closed port', 'protection', 'variable', 'secret', 'commit', 'project'] as const;
export type Possession = (typeof POSSESSIONS)[number];

/** What the user means by a command. */
export interface Intent {
  /** What the site must run after exit status 0. */
  readonly wants?: Partial<Release>;
  /** Whether the command may change what runs in other ways than `wants` says. */
  readonly changesRelease?: boolean;
  /** Exit status 0 claims that the site works. */
  readonly serves?: boolean;
  /** The user expects the site to be down afterward. */
  readonly stops?: boolean;
  /** The command may interrupt the visitors although it succeeds. */
  readonly interrupts?: boolean;
  /** With `all`, the migration of this version must have run afterward. */
  readonly jobs?: 'all' | 'some';
  /** The user accepts that the rows are replaced, unless the command is refused. */
  readonly discards?: boolean;
  /** The rows that the site must have after exit status 0. */
  readonly restores?: ReadonlySet<number> | undefined;
  readonly givesUp?: readonly Possession[];
  /** The stack ends, and with `data`, so do its volumes. */
  readonly removes?: 'services' | 'data';
  readonly isRehearsed?: boolean;
  /** Ruche itself has recommended the command. */
  readonly isRemedy?: boolean;
}

export interface Command extends Invocation, Outcome, Intent {
  /** The result of the same line with `--dry-run`, just before. */
  readonly dryRun?: Outcome & { readonly hasChangedStack: boolean };
}

export interface Observation {
  readonly page: Page | undefined;
  /** Undefined if the site neither serves nor denies an anonymous visitor. */
  readonly isGuarded: boolean | undefined;
  readonly isPortOpen: boolean;
  /** Whether a service has snapshots or a standby. */
  readonly isProtected: boolean;
  readonly hasStandby: boolean;
  /** The specs of the stack's services, and the names of its secrets. */
  readonly configuration: string;
}

export interface Visit {
  readonly row: number | undefined;
  readonly owner: Response;
  readonly anonymous: Response;
}

/** What has happened between two calm moments. */
export interface Turn {
  readonly before: Observation;
  readonly commands: readonly Command[];
  readonly visits: readonly Visit[];
  /** Whether a command has started while another one ran. */
  readonly hasOverlap: boolean;
  readonly hasOutage: boolean;
  readonly after: Observation;
}

/** What the user remembers from earlier turns. A site that is down shows none of it. */
export interface Memory {
  /** The last page that the site has served. */
  readonly page: Page | undefined;
  readonly isGuarded: boolean;
  /** The acknowledged rows that the store must have. */
  readonly rows: ReadonlySet<number>;
  /** The same for the web service's own volume. */
  readonly files: ReadonlySet<number>;
  /** The keys that the site has used and replaced. */
  readonly replacedKeys: ReadonlySet<number>;
  /** The commands since that page. Their effects show only when the site serves again. */
  readonly unseen: readonly Command[];
  /** Whether a standby may have taken over since that page. */
  readonly mayHaveFailedOver: boolean;
}

export const NO_MEMORY: Memory = {
  page: undefined,
  isGuarded: false,
  rows: new Set(),
  files: new Set(),
  replacedKeys: new Set(),
  unseen: [],
  mayHaveFailedOver: false,
};

export const isPage = (response: Response): response is Page => typeof response !== 'string';

/** A command that has begun its work prints its progress with the elapsed time. */
const PROGRESS = /^\[\d+:\d\d\]|^Started /m;

/** Reports whether a command has failed before it began to work. */
export function isRefused({ status, output }: Outcome): boolean {
  return typeof status === 'number' && status !== 0 && !PROGRESS.test(output);
}

/** Adds the rows that the site has acknowledged during a turn, and the turn's commands. */
export function withTurn(memory: Memory, { visits, commands, before, after, hasOutage }: Turn): Memory {
  const writes = visits.flatMap(({ row, owner }) => (row !== undefined && isPage(owner) ? { row, owner } : []));
  const withFile = writes.filter(({ owner }) => owner.files !== undefined);
  return {
    ...memory,
    rows: memory.rows.union(new Set(writes.map(({ row }) => row))),
    files: memory.files.union(new Set(withFile.map(({ row }) => row))),
    unseen: [...memory.unseen, ...commands],
    mayHaveFailedOver: memory.mayHaveFailedOver || (hasOutage && (before.hasStandby || after.hasStandby)),
  };
}

/** Takes an observation that the rules have accepted as the new truth. */
export function withObservation(memory: Memory, { page, isGuarded }: Observation): Memory {
  if (page === undefined) return memory;
  const hasNewData = memory.unseen.some((command) => command.discards && !isRefused(command));
  const isNewStack = memory.unseen.some((command) => command.removes === 'data' && !isRefused(command));
  const replacedKeys = new Set(isNewStack ? [] : [...memory.replacedKeys, memory.page?.key ?? page.key]);
  replacedKeys.delete(page.key);
  // A volume that is not mounted now keeps its files for a later release.
  const files = page.files ?? (hasNewData || memory.mayHaveFailedOver ? [] : memory.files);
  return {
    page,
    isGuarded: isGuarded ?? memory.isGuarded,
    rows: new Set(page.entries.filter((entry) => entry > 0)),
    files: new Set(files),
    replacedKeys,
    unseen: [],
    mayHaveFailedOver: false,
  };
}
