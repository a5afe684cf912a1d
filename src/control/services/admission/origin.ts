/** The origins that submit a whole revision of a stack. */
export type PlannedOrigin =
  /** `ruche deploy`, the dashboard, or a change of variables. */
  | 'deploy'
  /** `ruche rollback`. */
  | 'rollback'
  /** The return of a stack that has no services, as from the trash. */
  | 'restore'
  /** A stage of a clone, which the leader submits. */
  | 'clone';

/** Where the write of a service comes from. Every rule has an answer for each origin. */
export type Origin =
  | PlannedOrigin
  /** A creation or an update through Docker's API. */
  | 'docker'
  /** `docker service rollback`, or the same request to Ruche's API. */
  | 'docker-rollback'
  /** The one-off task of `ruche run`. */
  | 'run'
  | 'restart'
  /** The rotation of a secret or config. */
  | 'rotation'
  /** A new image for a watched tag. */
  | 'watch'
  /** A deployment or its automatic rollback writes a spec of a stored revision. */
  | 'rollout';

/** A rule does not apply to an origin. */
export interface Exemption {
  readonly reason: string;
}

export const exempt = (reason: string): Exemption => ({ reason });
