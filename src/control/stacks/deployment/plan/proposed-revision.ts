/**
 * What every step of a plan reads and returns. A revision is one complete version of a stack: the specs of its services,
 * and the networks, secrets and configs that they use.
 */
import type {
  Author,
  Permissions,
  RevisionContent,
  RevisionOrigin,
  RevisionService,
  RevisionSource,
  ServiceSpec,
  TakenSnapshot,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import type { Finding, Note, WriteContext } from '../../../runtime/write-context.ts';
import type { RevisionRuleName } from '../../../services/admission/index.ts';

/** A revision that has been resolved against the store, but neither authorized nor stored. */
export interface ProposedRevision {
  readonly stack: string;
  readonly origin: Exclude<RevisionOrigin, 'adopted'>;
  /** The revision that a rollback copies. */
  readonly copyOf?: number;
  /** The snapshots that a rollback restores first. */
  readonly restores?: readonly TakenSnapshot[];
  readonly content: RevisionContent;
  /** The names of the live services that are in the content although the request leaves them out. */
  readonly kept?: ReadonlySet<string>;
  /**
   * The writes of networks, secrets and configs. They commit before the revision, because together they may be too
   * large.
   */
  readonly preparations: readonly Transaction[];
  /** The store as it will be after the preparations. */
  readonly view: View;
  /** The notes of the planning steps. Admission adds the findings of its rules for each service. */
  readonly findings: readonly Finding[];
  /**
   * The questions and refusals that the steps have come across, by rule. Admission decides whether they apply. A refusal can
   * reveal what data the nodes have, so it is thrown only after the revision has been authorized.
   */
  readonly violations: Readonly<Partial<Record<RevisionRuleName, readonly Finding[]>>>;
  readonly source?: RevisionSource | undefined;
  /** The files and variables that come from the cluster, and not from the user. Their authors must be authorized too. */
  readonly inherited?: readonly InheritedInput[];
  /** The moves that would bring the data of `x-ruche` to one node. It is set only if the request has that key. */
  readonly dataMoves?: readonly DataMove[];
  /** If there are such moves, `view` has the data where it will be after them. This view has it where it is now. */
  readonly viewBeforeMoves?: View;
  /** The names of the services whose `ruche.placement.node` the plan has chosen, and not the user. */
  readonly derivedNodes?: ReadonlySet<string>;
  /** The names of the services that run a recognized database. */
  readonly databases?: ReadonlySet<string>;
  /** Whether the user has asked for a release without snapshots. */
  readonly skipsSnapshots?: boolean | undefined;
}

/** The move of a service with its volumes, between two hostnames. */
export interface DataMove {
  readonly Service: string;
  readonly From: string;
  readonly To: string;
}

/** Content that a deployment takes from the cluster, and not from its user. */
export type InheritedInput = {
  /** A phrase such as `the secret shop_key`. */
  readonly name: string;
  readonly authors: readonly Author[];
} & (
  | { readonly kind: 'variables' }
  /** The readers are the services that mount the files in the request and in its base revision. */
  | {
      readonly kind: 'files';
      readonly readers: readonly ServiceSpec[];
      readonly earlierReaders: readonly ServiceSpec[];
    }
);

export interface RevisionContext extends WriteContext {
  /** The permissions of the user, or undefined for full access. */
  readonly permissions: Permissions | undefined;
  /** Hides the objects that the user may not see. External names are resolved in its result. */
  readonly visible: (view: View) => View;
}

/** Returns a revision without any object. Deploying it removes the stack. */
export function emptyRevision(view: View, stack: string, origin: ProposedRevision['origin']): ProposedRevision {
  const content = { Services: [], Networks: [], Payloads: [] };
  return { stack, origin, content, preparations: [], view, findings: [], violations: {} };
}

/** Returns the start of a deployment's plan. Its specs still refer to other objects by name. */
export function requestedRevision(view: View, stack: string, Services: readonly RevisionService[]): ProposedRevision {
  const empty = emptyRevision(view, stack, 'deploy');
  return { ...empty, content: { ...empty.content, Services } };
}

export function withFindings(proposed: ProposedRevision, findings: readonly Note[]): ProposedRevision {
  return { ...proposed, findings: [...proposed.findings, ...findings] };
}

/** Records the findings of a step. Its notes go to the plan, and its questions and refusals go to a rule of admission. */
export function withViolations(
  proposed: ProposedRevision,
  rule: RevisionRuleName,
  findings: readonly Finding[],
): ProposedRevision {
  const notes = findings.filter((each): each is Note => each.severity === 'note');
  const others = findings.filter(({ severity }) => severity !== 'note');
  return { ...withFindings(proposed, notes), violations: { ...proposed.violations, [rule]: others } };
}
