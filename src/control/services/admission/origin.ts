import type { Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { runningContent } from './stack-state.ts';

/** The origins that submit a whole revision of a stack. */
export type PlannedOrigin =
  /** `ruche deploy`, the dashboard, or a change of variables. */
  | 'deploy'
  /** A deployment of a preview. */
  | 'preview'
  /** `ruche rollback`. */
  | 'rollback'
  /** The return of a stack from the trash. */
  | 'restore'
  /** A stage of a clone, which the leader submits. */
  | 'clone'
  /** `ruche stack rm`, or the end of a preview or a clone. */
  | 'removal';

/** Where the write of a service comes from. Every rule has an answer for each origin. */
export type Origin =
  | PlannedOrigin
  /** An update through Docker's API of a service that a deployment has written. */
  | 'docker'
  /** `docker service rollback` of such a service, or the same request to Ruche's API. */
  | 'docker-rollback'
  /** A creation through Docker's API, or an update of a service that no deployment has written. */
  | 'swarm'
  | 'swarm-rollback'
  /** The one-off task of `ruche run`. */
  | 'run'
  | 'restart'
  /** The rotation of a secret or config. */
  | 'rotation'
  /** A new image for a watched tag. */
  | 'watch'
  /** A deployment or its automatic rollback writes a spec of a stored revision. */
  | 'rollout';

/** Reports whether a write returns to an earlier spec. What that spec says was not chosen for today's stack. */
export function isReturn(origin: Origin): boolean {
  return origin === 'rollback' || origin === 'docker-rollback';
}

/** Returns the origin of a request to Docker's API for an existing service. */
export function dockerOriginOf(view: View, { Spec }: Service): 'docker' | 'swarm' {
  const isDeployed = runningContent(view, Spec)?.Services.some((each) => each.Spec.Name === Spec.Name);
  return isDeployed ? 'docker' : 'swarm';
}

/** A rule does not apply to an origin. */
export interface Exemption {
  readonly reason: string;
}

export const exempt = (reason: string): Exemption => ({ reason });
