/**
 * The container labels that `ruche deploy` derives from a project. A node of an older version ignores them, so they are outside the
 * label registry and need no feature level. Only `CONTAINER_NAME_LABEL` requires a privilege.
 */

type Labels = Readonly<Record<string, string>>;

/** Proxies and log readers recognize the containers of one service by these labels of Compose. */
export const COMPOSE_PROJECT_LABEL = 'com.docker.compose.project';
export const COMPOSE_SERVICE_LABEL = 'com.docker.compose.service';
/** The key `container_name`. The API socket of the task's node accepts it as a second name of the container. */
export const CONTAINER_NAME_LABEL = 'ruche-container-name';
/** The ports in the keys `expose` and `ports`, such as `80/tcp,53/udp`. A proxy takes the port of a backend from them. */
export const EXPOSED_PORTS_LABEL = 'ruche-exposed-ports';
export const MAX_EXPOSED_PORTS = 100;
/** The paths of the private files that the task's user must be able to read, one on each line. */
export const PRIVATE_FILES_LABEL = 'ruche-private-files';
/**
 * The paths of the single files of which each task gets a writable copy, because they are in scratch space, one on each line.
 * The label is empty if the service has only other files, and missing in a service from version 0.5.
 */
export const WRITABLE_FILES_LABEL = 'ruche-writable-files';

/** How much the writable files of one task can grow in the node's memory, in bytes. That is plenty for settings. */
const WRITABLE_FILES_HEADROOM_BYTES = 16 * 1024 ** 2;
/** A file in memory takes whole pages, which have at most this size. */
const MAX_PAGE_BYTES = 64 * 1024;

export const DERIVED_CONTAINER_LABELS: readonly string[] = [
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  CONTAINER_NAME_LABEL,
  EXPOSED_PORTS_LABEL,
  PRIVATE_FILES_LABEL,
];

/** A second name must hide no other container, so it must look neither like a task's name, which has a dot, nor like a container's ID. */
export function isContainerAlias(name: string): boolean {
  return /^[a-zA-Z0-9][\w-]+$/.test(name) && !/^[0-9a-f]{12,}$/.test(name);
}

/** Returns the second name of a container with these labels, if it has a valid one. */
export function containerAliasOf(labels: Labels | undefined): string | undefined {
  const name = labels?.[CONTAINER_NAME_LABEL];
  return name !== undefined && isContainerAlias(name) ? name : undefined;
}

/** Returns the absolute paths in the container of the private files that a project mounts one by one. */
export function privateFilePaths(labels: Labels | undefined): string[] {
  return labels?.[PRIVATE_FILES_LABEL]?.split('\n') ?? [];
}

/** Returns the absolute paths in the container of the single files whose copies a task may change. */
export function writableFilePaths(labels: Labels | undefined): string[] {
  const paths = labels?.[WRITABLE_FILES_LABEL];
  return paths ? paths.split('\n') : [];
}

/** Returns the size in bytes of a tmpfs for the secrets and configs of one task, which may write to some of them. */
export function taskFilesCapacity(fileSizes: readonly number[]): number {
  return fileSizes.reduce((sum, sizeBytes) => sum + sizeBytes + MAX_PAGE_BYTES, WRITABLE_FILES_HEADROOM_BYTES);
}

/** Returns the `ExposedPorts` of a container with these labels. They are only a description, and open nothing. */
export function exposedPortsOf(labels: Labels | undefined): Record<string, object> | undefined {
  const entries = labels?.[EXPOSED_PORTS_LABEL]?.split(',', MAX_EXPOSED_PORTS) ?? [];
  const ports = entries.filter(
    (entry) => /^[1-9]\d*\/(tcp|udp|sctp)$/.test(entry) && Number.parseInt(entry, 10) <= 65_535,
  );
  return ports.length === 0 ? undefined : Object.fromEntries(ports.map((port) => [port, {}]));
}
