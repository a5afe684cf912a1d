/** What a service is for, and which features therefore take it into account. */
import { parsePreviewStack, stackOfClone } from './preview-name.ts';

/** The role of all services of a stack, except for those of `ruche run`. */
export type StackRole = 'application' | 'preview' | 'clone';

/** A `run` is the temporary job of one `ruche run`. It has the labels and the mounts of the service that it stands in for. */
type ServiceRole = StackRole | 'run';

interface RoleRules {
  /** The status and the metrics of services list it. If not, the command or the drill that made it reports its problems. */
  readonly status: boolean;
  /** Its problems make the cluster degraded, and send notifications. */
  readonly health: boolean;
  /** It is backed up, and a change to it makes a backup of the cluster due. */
  readonly backups: boolean;
  /** A drain and `ruche what-if` say what would happen to it. */
  readonly drains: boolean;
  /** A drain moves its data to another node. If not, the drain only stops it. */
  readonly moves: boolean;
  /** Revisions contain it, so deployments, rollbacks and rotations update it. */
  readonly rollbacks: boolean;
  /** Whoever may view its stack sees it. If not, only administrators and its creator do. */
  readonly viewers: boolean;
}

/** A feature that treats the roles differently. */
export type Concern = keyof RoleRules;

const ROLE_RULES: Readonly<Record<ServiceRole, RoleRules>> = {
  application: { status: true, health: true, backups: true, drains: true, moves: true, rollbacks: true, viewers: true },
  preview: { status: true, health: false, backups: false, drains: true, moves: true, rollbacks: true, viewers: true },
  clone: { status: false, health: false, backups: false, drains: false, moves: false, rollbacks: true, viewers: false },
  run: { status: false, health: false, backups: false, drains: true, moves: false, rollbacks: false, viewers: true },
};

export function roleCountsFor(role: ServiceRole, concern: Concern): boolean {
  return ROLE_RULES[role][concern];
}

/**
 * Returns the role that the name of a stack stands for. Code that has a store view uses `roleOfStack` instead, because an
 * application from before version 0.5 can have the name of a preview.
 */
export function roleOfStackName(stack: string | undefined): StackRole {
  if (stackOfClone(stack) !== undefined) return 'clone';
  return parsePreviewStack(stack) === undefined ? 'application' : 'preview';
}
