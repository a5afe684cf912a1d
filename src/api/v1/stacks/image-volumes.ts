import { posix } from 'node:path';
import { messageOf, Semaphore, withTimeout } from '../../../base/index.ts';
import {
  type AcceptedRequest,
  clusterCredentials,
  describeResolutionFailure,
  type Fact,
  type ImagePaths,
  known,
  reusableCredentials,
  seededMounts,
  servicesOfStack,
  targetOf,
  unknown,
} from '../../../control/index.ts';
import {
  anonymousPaths,
  filesDataByHostname,
  findDataDirectory,
  findDataStore,
  findServer,
  imageReferenceOf,
  isMutableReference,
  pinnedReference,
  pinOf,
  type RevisionService,
  type Service,
  type ServiceSpec,
  stackId,
} from '../../../model/index.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

const LOOKUP_TIMEOUT_MS = 30_000;
/** A comparison reads the layers in which two images differ. */
const COMPARISON_TIMEOUT_MS = 60_000;
const MAX_CONCURRENT_LOOKUPS = 8;
/** An image can declare any number of volumes, and each one can become a line of the plan. */
const MAX_PATHS_PER_IMAGE = 32;

/** A path becomes the target of a mount, where braces would start a template. */
const PLAIN_PATH = /^(?=.*[^/.])[^\p{Cc}\p{Cf}{}]{1,1024}$/u;

type ChangedFiles = ImagePaths['withChangedFiles'];

export interface DeclaredVolumes {
  /** By service name. */
  readonly paths: ReadonlyMap<string, Fact<ImagePaths>>;
  readonly warnings: readonly string[];
}

interface ImageRequest extends Pick<AcceptedRequest, 'stack' | 'built'> {
  readonly services: readonly RevisionService[];
  /** Why the tag of a service has no pin. A stored revision does not say that. */
  readonly unresolved?: ReadonlyMap<string, string>;
}

/** Reads the volumes that the images of a request declare. Its tags must have been resolved. */
export async function readImageVolumes(
  { swarm, images: resolver, imageCopies, clock }: ApiPorts,
  { stack, services, built, unresolved }: ImageRequest,
  signal: AbortSignal,
): Promise<DeclaredVolumes> {
  const images = imageCopies?.();
  const view = requireManager(swarm).view();
  const liveServices = servicesOfStack(view, stack);
  const paths = new Map<string, Fact<ImagePaths>>();
  const warnings: string[] = [];
  const permits = new Semaphore(MAX_CONCURRENT_LOOKUPS);
  const deadline = { what: 'the lookup', timeoutMs: LOOKUP_TIMEOUT_MS, signal };
  /** Finds the volume paths at which a built image differs from the running one. A failure must not cost a service its volumes. */
  const compareFiles = async (spec: ServiceSpec, image: string, volumes: readonly string[]): Promise<ChangedFiles> => {
    const targets = [...new Set([...seededMounts(spec).map(targetOf), ...anonymousPaths(spec, volumes)])];
    if (images === undefined || targets.length === 0) return known([]);
    const earlier = clusterImageOf(liveServices.get(spec.Name ?? ''));
    const limit = { what: 'the comparison', timeoutMs: COMPARISON_TIMEOUT_MS, signal };
    try {
      const compare = (inner: AbortSignal) =>
        permits.run(() => images.changedPaths(image, earlier, targets, inner), inner);
      return known(await withTimeout(clock, limit, compare));
    } catch (error) {
      signal.throwIfAborted();
      return unknown(messageOf(error));
    }
  };
  const read = async ({ Spec, Pin, Credentials }: RevisionService) => {
    const reference = imageReferenceOf(Spec);
    const { Name = '' } = Spec;
    if (images === undefined) return;
    const warn = (reason: string) => {
      const cause = `the managers cannot read its image ${reference} (${reason})`;
      paths.set(Name, unknown(cause));
      warnings.push(
        `${Name}: ${cause}; if it has a VOLUME, mount a named volume at exactly that path to keep the data`,
      );
    };
    const isUnresolved = resolver !== undefined && Pin === undefined && isMutableReference(reference);
    if (isUnresolved) return warn(unresolved?.get(Name) ?? 'the tag is not resolved');
    const image = Pin === undefined ? reference : pinnedReference(reference, Pin, undefined);
    const live = liveServices.get(Name);
    const own = Credentials ?? (live && reusableCredentials(live, Spec));
    const stored = clusterCredentials(view, stack, reference);
    // As in a pull, the cluster's credentials are tried after the service's own, which may have expired.
    const lookUp = (inner: AbortSignal) =>
      images.settingsOf(image, own ?? stored, inner).catch((error: unknown) => {
        if (inner.aborted || own === undefined || stored === undefined) throw error;
        return images.settingsOf(image, stored, inner);
      });
    try {
      const settings = await withTimeout(clock, deadline, (inner) => permits.run(() => lookUp(inner), inner));
      const declared = settings.volumes;
      if (declared.length > MAX_PATHS_PER_IMAGE) return warn(`it has more than ${MAX_PATHS_PER_IMAGE} volumes`);
      if (declared.some((path) => !PLAIN_PATH.test(path))) return warn('a path of its volumes is not valid');
      const volumes = declared.map((path) => posix.resolve('/', path));
      // A stack that has never been deployed has no volumes from earlier builds.
      const mayBeHidden = built.has(Name) && Pin?.Source === 'cluster' && view.get('stack', stackId(stack));
      const withChangedFiles = mayBeHidden ? await compareFiles(Spec, image, volumes) : known([]);
      const server = findServer(Spec, settings);
      paths.set(
        Name,
        known({
          volumes,
          withChangedFiles,
          database: server?.name,
          databaseVersion: server?.version,
          hasHealthCheck: Boolean(settings.HealthTest?.length) || undefined,
          dataDirectory: findDataDirectory(Spec, settings),
          dataStore: findDataStore(Spec, settings),
          filesDataByHostname: filesDataByHostname(Spec, settings) || undefined,
        }),
      );
    } catch (error) {
      signal.throwIfAborted();
      warn(describeResolutionFailure(error));
    }
  };
  await Promise.all(services.map(read));
  return { paths, warnings: warnings.sort() };
}

/** Returns the ID of the image that a service runs, unless that image comes from a registry. */
function clusterImageOf(service: Service | undefined): string | undefined {
  const pin = pinOf(service?.Internal.Image);
  return pin?.Source === 'cluster' ? pinnedReference(imageReferenceOf(service?.Spec), pin, undefined) : undefined;
}
