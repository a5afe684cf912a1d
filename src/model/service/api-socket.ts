/** The paths from which tools such as Traefik and Portainer mount the Docker API. */
export const DOCKER_SOCKETS = ['/var/run/docker.sock', '/run/docker.sock'] as const;

/** The bind mount source that stands for the read-only API socket. The node replaces it with the real path. */
export const VIEWER_SOCKET_SOURCE = '/run/ruche-viewer.sock';

/** Reports whether the tasks of a service with these labels get the read-only API socket. */
export function hasViewerSocket(labels: Readonly<Record<string, string>> | undefined): boolean {
  return labels?.['ruche.api.role'] === 'viewer';
}
