import type { ServiceSpec } from './service-spec.ts';

/** The paths from which tools such as Traefik and Portainer mount the Docker API. */
export const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'] as const;

/** The bind mount source that stands for the read-only API socket. The node replaces it with the real path. */
export const VIEWER_SOCKET_SOURCE = '/run/ruche-viewer.sock';

/** Reports whether the tasks of a service with these labels get the read-only API socket. */
export function hasViewerSocket(labels: Readonly<Record<string, string>> | undefined): boolean {
  return labels?.['ruche.api.role'] === 'viewer';
}

/** Reports whether the source of a bind mount is a socket with the whole API of its node. */
export function isApiSocket(source: string): boolean {
  return /^\/+(var\/)?run\/(docker|ruche|ruche\/ruche)\.sock$/.test(source);
}

/** Reports whether the tasks of a service can see and start the containers of their nodes. */
export function mountsApiSocket({ Labels, TaskTemplate }: ServiceSpec): boolean {
  const mounts = TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return (
    !hasViewerSocket(Labels) && mounts.some(({ Type = 'bind', Source = '' }) => Type === 'bind' && isApiSocket(Source))
  );
}
