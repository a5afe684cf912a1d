/** Predicts the refusals of databases from the containers that run today, which show the variables of their images. */
import {
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  databaseOf,
  describeExposure,
  explicitPortLine,
  exposureOf,
  findDataDirectory,
  findDataStore,
  findServer,
  findSharedDirectories,
  formatServer,
  type ImageSettings,
  isIgnoredMount,
  isWithinPath,
  mountAbove,
  portsOnAllAddresses,
  type ServiceSpec,
} from '../model/index.ts';

export interface Refusal {
  readonly reason: string;
  /** What the Compose file must say to keep today's behavior. */
  readonly line: string;
}

/** The settings of a running container of each service, by the service's name. Its volumes include those of its image. */
export type Containers = ReadonlyMap<string | undefined, ImageSettings>;

export function databaseRefusals(spec: ServiceSpec, stack: readonly ServiceSpec[], containers: Containers): Refusal[] {
  const recognized = stack.map((each) => withDatabase(each, containers.get(each.Name)));
  const shared = findSharedDirectories(recognized).filter((pair) => pair.spec.Name === spec.Name);
  const sharing = shared.map(({ first }) => ({
    reason: `its database server opens the same directory as that of ${first.Name}`,
    line: 'ruche.database: "off"',
  }));
  const container = containers.get(spec.Name);
  return [...unusualPortRefusals(spec, container), ...unmountedDataRefusals(spec, container), ...sharing];
}

/** Adds the labels that the next deployment will give a database. */
function withDatabase(spec: ServiceSpec, container: ImageSettings = { volumes: [] }): ServiceSpec {
  const [server, directory] = [findServer(spec, container), findDataDirectory(spec, container)];
  if (server === undefined || directory === undefined) return spec;
  const labels = { [DATABASE_SERVER_LABEL]: formatServer(server), [DATABASE_DIRECTORY_LABEL]: directory };
  return { ...spec, Labels: { ...spec.Labels, ...labels } };
}

function unmountedDataRefusals(spec: ServiceSpec, container: ImageSettings | undefined): Refusal[] {
  const database = databaseOf(withDatabase(spec, container));
  if (database === undefined) return [];
  const { name, directory } = database;
  const isMounted = mountAbove(spec.TaskTemplate?.ContainerSpec?.Mounts ?? [], directory) !== undefined;
  const isInVolume = container?.volumes.some((path) => isWithinPath(directory, path));
  if (isMounted || isInVolume || isIgnoredMount(spec, { Target: directory })) return [];
  const reason = `${name} starts empty in each new task, because ${directory} is in no volume`;
  return [{ reason, line: `deploy: {labels: {ruche.volume.ignore: ${directory}}}` }];
}

function unusualPortRefusals(spec: ServiceSpec, container: ImageSettings | undefined): Refusal[] {
  const product = findDataStore(spec, container ?? {});
  if (product === undefined) return [];
  // A usual port is listed already.
  const ports = portsOnAllAddresses(spec).filter((port) => exposureOf(port, spec.Labels) === undefined);
  return ports.map((port) => ({
    reason: describeExposure({ port, exposure: { kind: 'database', product } }),
    line: explicitPortLine(port),
  }));
}
