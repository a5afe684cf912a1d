/** Applies what the images say about the servers that keep data. */
import {
  anonymousPaths,
  COMMAND,
  COMPOSE_HOSTNAME_ADVICE,
  DATABASE_CHECK_LABEL,
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  DUMP_LABEL,
  databaseOf,
  describeVolumes,
  formatServer,
  hasDump,
  imageReferenceOf,
  isIgnoredMount,
  isWithinPath,
  labelValue,
  mountAbove,
  parentStackOf,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import { type Finding, finding, refusal } from '../../../../runtime/write-context.ts';
import { earlierDatabaseLabels } from '../../../../services/admission/index.ts';
import { locateReplica, mountsOf } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import type { ImagePaths } from './implicit-volumes.ts';

type Images = ReadonlyMap<string, ImagePaths> | undefined;

/** Stores what each recognized database is in its spec. */
export function withDatabaseDirectories(proposed: ProposedRevision, images: Images): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const name = nameOfSpec(Spec);
    const image = images?.get(name);
    const labels =
      image === undefined ? earlierDatabaseLabels(Spec, liveServices.get(name)?.Spec) : databaseLabels(image);
    if (labels === undefined) return service;
    return { ...service, Spec: { ...Spec, Labels: { ...Spec.Labels, ...labels } } };
  });
  return { ...proposed, content: { ...content, Services } };
}

/** Refuses a data directory that is scratch space. The anonymous volumes that are data must have their names already. */
export function scratchDatabaseRefusals({ content }: ProposedRevision, images: Images): Finding[] {
  return content.Services.flatMap(({ Spec }) => refuseScratchData(Spec, images?.get(nameOfSpec(Spec))));
}

type Labels = Readonly<Record<string, string>>;

/** Returns the labels that record the database in an image. */
export function databaseLabels(image: ImagePaths): Labels | undefined {
  const { database: name, databaseVersion: version, dataDirectory, hasHealthCheck } = image;
  if (name === undefined || dataDirectory === undefined) return undefined;
  return {
    [DATABASE_DIRECTORY_LABEL]: dataDirectory,
    [DATABASE_SERVER_LABEL]: formatServer({ name, version }),
    ...(!hasHealthCheck && { [DATABASE_CHECK_LABEL]: 'true' }),
  };
}

/** Matches the name of a variable with which MariaDB or MySQL gets a root password that its container does not know. */
const UNKNOWN_ROOT_PASSWORD = /^(MARIADB|MYSQL)_(RANDOM_ROOT_PASSWORD|ROOT_PASSWORD_HASH)(_FILE)?(?==.)/;

const hasDumpLabel = (spec: ServiceSpec) => labelValue(spec, DUMP_LABEL);

/** Makes the label `ruche.backup.dump` enough for daily dumps. */
export function withDumpSchedules(proposed: ProposedRevision): ProposedRevision {
  const Services = proposed.content.Services.map((service) => {
    const { Spec } = service;
    if (!hasDumpLabel(Spec) || !hasDump(Spec) || parentStackOf(proposed.stack) !== undefined) return service;
    return { ...service, Spec: { ...Spec, Labels: { 'ruche.backup.schedule': '@daily', ...Spec.Labels } } };
  });
  return { ...proposed, content: { ...proposed.content, Services } };
}

/** Refuses that label where no command could write the dumps. */
export function dumpRefusals({ content, kept }: ProposedRevision, images: Images): Finding[] {
  // The plan that only checks a request has not read the images.
  if (images === undefined) return [];
  const dumped = content.Services.filter(({ Spec }) => hasDumpLabel(Spec) && !kept?.has(nameOfSpec(Spec)));
  return dumped.flatMap(({ Spec }) => {
    const name = nameOfSpec(Spec);
    const obstacle = findDumpObstacle(Spec, images.has(name));
    if (obstacle === undefined) return [];
    return finding('refusal', 'half-protected', name, `${name}: the label ${DUMP_LABEL} ${obstacle}`);
  });
}

function findDumpObstacle(spec: ServiceSpec, wasImageRead: boolean): string | undefined {
  if (labelValue(spec, 'ruche.backup.command') !== undefined) return undefined;
  const database = databaseOf(spec);
  if (database === undefined && !wasImageRead)
    return `needs to recognize the database, but the managers cannot read the image ${imageReferenceOf(spec)}; check its name and its registry, and for a private image, run "${COMMAND.registryLogin}"`;
  if (database === undefined)
    return 'needs a recognized PostgreSQL, MariaDB or MySQL server; use ruche.backup.command instead';
  const environment = database.name === 'PostgreSQL' ? [] : (spec.TaskTemplate?.ContainerSpec?.Env ?? []);
  const [variable] = environment.flatMap((entry) => UNKNOWN_ROOT_PASSWORD.exec(entry)?.[0] ?? []);
  if (variable === undefined) return undefined;
  return `needs the password of root to save the accounts; replace ${variable} with MYSQL_ROOT_PASSWORD and that password, or use ruche.backup.command instead`;
}

function refuseScratchData(spec: ServiceSpec, image: ImagePaths | undefined): Finding[] {
  if (image?.dataDirectory === undefined) return [];
  const { database, dataDirectory, volumes } = image;
  const refuse = (path: string, cause: string) => {
    const reason = `${database} would start empty in each new task, because ${path} is ${cause}; mount a named volume there`;
    return [refusal('data-at-risk', nameOfSpec(spec), reason, `deploy: {labels: {ruche.volume.ignore: ${path}}}`)];
  };
  const scratch = anonymousPaths(spec, volumes).map((Target) => ({ Target }));
  const mount = mountAbove([...scratch, ...mountsOf(spec)], dataDirectory);
  const anonymous = scratch.find((each) => each === mount);
  if (anonymous !== undefined) return refuse(anonymous.Target, 'an anonymous volume that is not kept');
  const isInImageVolume = volumes.some((path) => isWithinPath(dataDirectory, path));
  if (mount !== undefined || isInImageVolume || isIgnoredMount(spec, { Target: dataDirectory })) return [];
  return refuse(dataDirectory, 'in no volume');
}

/** Asks before a server that files its data under its hostname gets imported or adopted data, and a new hostname. */
export function hostnameQuestions(proposed: ProposedRevision, images: Images): Finding[] {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const questions = content.Services.flatMap(({ Spec }) => {
    const name = nameOfSpec(Spec);
    const hasHostname = liveServices.has(name) || Spec.TaskTemplate?.ContainerSpec?.Hostname;
    if (!images?.get(name)?.filesDataByHostname || hasHostname) return [];
    const data = locateReplica(view, { ID: undefined, Spec }, 1);
    const records = data.kind === 'anywhere' ? [] : data.records;
    if (records.length === 0 || records.some(({ Hostnames }) => Hostnames !== undefined)) return [];
    const volumes = describeVolumes(records.map(({ Name }) => Name));
    const message = `${name}: gets a new hostname, so it may not find its data in ${volumes}. ${COMPOSE_HOSTNAME_ADVICE}`;
    return finding('question', 'data-at-risk', name, message);
  });
  return questions;
}
