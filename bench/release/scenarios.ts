import type { ProjectShape } from './project.ts';

/**
 * - `on-manager` runs on a manager, which builds.
 * - `own-docker` builds with the Docker of its own machine, and uses the HTTPS endpoint.
 * - `distant` lets the cluster build, and uses the HTTPS endpoint through a link with a round trip of 40 ms.
 */
export type Client = 'on-manager' | 'own-docker' | 'distant';

export interface Scenario {
  readonly client: Client;
  readonly project: ProjectShape;
  /** This version is also compared with itself for another project. */
  readonly variant?: { readonly name: string; readonly project: ProjectShape };
}

/** Returns the scenarios by their names, for dependencies of a size. */
export function scenariosOf(megabytes: number): ReadonlyMap<string, Scenario> {
  const project = { replicas: 3, megabytes };
  const slow = { ...project, startSeconds: 2 };
  const small = { name: `${megabytes / 10} MB`, project: { ...project, megabytes: megabytes / 10 } };
  const single = { name: 'one replica', project: { ...slow, replicas: 1 } };
  return new Map<string, Scenario>([
    ['cluster-builder', { client: 'on-manager', project }],
    ['own-docker', { client: 'own-docker', project, variant: small }],
    ['standby', { client: 'on-manager', project: { ...project, replicas: 1, hasStandby: true } }],
    ['six-replicas', { client: 'on-manager', project: { ...slow, replicas: 6 }, variant: single }],
    ['slow-link', { client: 'distant', project }],
  ]);
}
