/** Applies what the images say about the servers that keep data. */
import {
  anonymousPaths,
  COMPOSE_HOSTNAME_ADVICE,
  DATABASE_DIRECTORY_LABEL,
  describeVolumes,
  hasFeatureLevel,
  LEVEL_0_7,
  mountAbove,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import { type Finding, finding, refusal } from '../../../../runtime/write-context.ts';
import { locateReplica, mountsOf } from '../../../../volumes/records/index.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';
import type { ImagePaths } from './implicit-volumes.ts';

type Images = ReadonlyMap<string, ImagePaths> | undefined;

/**
 * Stores the data directory of each recognized database in its spec, and refuses one that is scratch space. The
 * anonymous volumes that are data must have their names already.
 */
export function withDatabaseDirectories(proposed: ProposedRevision, images: Images): ProposedRevision {
  const { view, stack, content } = proposed;
  const liveServices = servicesOfStack(view, stack);
  const Services = content.Services.map((service) => {
    const { Spec } = service;
    const name = nameOfSpec(Spec);
    const image = images?.get(name);
    // An image that cannot be read now is probably still that of a database.
    const known = liveServices.get(name)?.Spec.Labels?.[DATABASE_DIRECTORY_LABEL];
    const directory = image === undefined ? known : image.dataDirectory;
    if (directory === undefined || !hasFeatureLevel(view, LEVEL_0_7)) return service;
    return { ...service, Spec: { ...Spec, Labels: { ...Spec.Labels, [DATABASE_DIRECTORY_LABEL]: directory } } };
  });
  const refusals = Services.flatMap(({ Spec }) => refuseScratchData(Spec, images?.get(nameOfSpec(Spec))));
  return withFindings({ ...proposed, content: { ...content, Services } }, refusals);
}

function refuseScratchData(spec: ServiceSpec, image: ImagePaths | undefined): Finding[] {
  if (image?.dataDirectory === undefined) return [];
  const scratch = anonymousPaths(spec, image.volumes).map((Target) => ({ Target }));
  const mount = mountAbove([...scratch, ...mountsOf(spec)], image.dataDirectory);
  if (!scratch.some((each) => each === mount)) return [];
  const reason = `${image.database} would start empty in each new task, because ${mount?.Target} is an anonymous volume that is not kept; mount a named volume there`;
  return [
    refusal('data-at-risk', nameOfSpec(spec), reason, `deploy: {labels: {ruche.volume.ignore: ${mount?.Target}}}`),
  ];
}

/** Asks before a server that files its data under its hostname gets imported or adopted data, and a new hostname. */
export function withHostnameQuestions(proposed: ProposedRevision, images: Images): ProposedRevision {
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
  return withFindings(proposed, questions);
}
