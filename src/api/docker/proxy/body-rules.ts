import { baseError } from '../../../base/index.ts';
import {
  containerCreateFields,
  type FieldRule,
  findKey,
  formatApiVersion,
  getField,
  isZero,
  parseExact,
  rejectUnsupportedFields,
  withBindSources,
} from '../../../engine/docker/index.ts';
import { engineError, type ResolveBindSource } from '../../../engine/index.ts';
import { encodeJson } from '../../../model/index.ts';
import { isNewerClient, onlyClientHas, type Translation } from './translation.ts';

/** Body fields that older engines silently ignore. `stream-rules.ts` handles the `ConsoleSize` of an exec. */
const bodyRules: Readonly<Record<string, readonly FieldRule[]>> = {
  'POST /containers/create': containerCreateFields,
  'POST /commit': [{ path: 'Healthcheck.StartInterval', minApiMinor: 44 }],
};

/** API 1.44 moved the MAC address from the container to its endpoints. */
const ENDPOINT_MAC_ADDRESS = 44;

/** Returns whether the request body must be read and translated before it is forwarded. */
export function hasBodyRules(translation: Translation): boolean {
  return (
    isVolumeCreate(translation) ||
    isContainerCreate(translation) ||
    (isNewerClient(translation) && bodyRules[translation.endpoint] !== undefined)
  );
}

/** Translates a request body for the engine. Throws an error that names any field the engine is too old for. */
export function translateBody(translation: Translation, body: Buffer): Buffer {
  const parsed = parseDocument(body);
  // Invalid JSON is left for the engine to reject.
  if (parsed === undefined) return body;
  // Cluster volumes need a swarm, and the Docker Engine is not in one.
  if (isVolumeCreate(translation) && !isZero(getField(parsed, 'ClusterVolumeSpec')))
    throw baseError('not-implemented', { what: 'creating cluster volumes' });
  if (!isNewerClient(translation)) return body;
  rejectUnsupportedFields(parsed, bodyRules[translation.endpoint] ?? [], translation.engine);
  if (translation.endpoint !== 'POST /containers/create' || !onlyClientHas(translation, ENDPOINT_MAC_ADDRESS))
    return body;
  return withContainerMacAddress(parsed, translation) ?? body;
}

/** Applies `resolve` to the bind mounts of a new container. Returns any other request body unchanged. */
export async function translateBindSources(
  translation: Translation,
  body: Buffer,
  resolve: ResolveBindSource,
): Promise<Buffer> {
  const parsed = isContainerCreate(translation) ? parseDocument(body) : undefined;
  const resolved = await withBindSources(parsed, resolve);
  return resolved === parsed ? body : Buffer.from(encodeJson(resolved));
}

export const isContainerCreate = (translation: Translation) => translation.endpoint === 'POST /containers/create';
const isVolumeCreate = (translation: Translation) => translation.endpoint === 'POST /volumes/create';

/** Parses a JSON body. Returns `undefined` if it is invalid. */
export function parseDocument(body: Buffer): unknown {
  try {
    return parseExact(body.toString('utf8'));
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** Moves the MAC address of a single endpoint to the container-level field that older engines read. */
function withContainerMacAddress(parsed: unknown, translation: Translation): Buffer | undefined {
  const endpoints = getField(getField(parsed, 'NetworkingConfig'), 'EndpointsConfig');
  if (typeof endpoints !== 'object' || endpoints === null) return undefined;
  const addressed = Object.values(endpoints).filter((endpoint) => !isZero(getField(endpoint, 'MacAddress')));
  if (addressed.length === 0) return undefined;
  if (addressed.length > 1 || Object.keys(endpoints).length > 1) {
    throw engineError('engine-field-too-old', {
      field: 'NetworkingConfig.EndpointsConfig{}.MacAddress with multiple endpoints',
      required: formatApiVersion(ENDPOINT_MAC_ADDRESS),
      supported: formatApiVersion(translation.engine),
    });
  }
  const [endpoint] = addressed;
  const key = findKey(parsed, 'MacAddress') ?? 'MacAddress';
  // `parsed` has a member, so it is an object.
  return Buffer.from(encodeJson({ ...(parsed as object), [key]: getField(endpoint, 'MacAddress') }));
}
