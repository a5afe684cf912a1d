import type { IncomingMessage } from 'node:http';
import { formatList } from '../../../base/index.ts';
import {
  type CatalogImage,
  type ClusterStatus,
  catalogImagesSchema,
  emptySchema,
  type UploadRequest,
  type UploadResponse,
  uploadRequestSchema,
  uploadResponseSchema,
} from '../../../contract/index.ts';
import {
  availableManagers,
  controlError,
  type ImageUse,
  managersWithCopy,
  neededImages,
  uploadCreation,
} from '../../../control/index.ts';
import {
  type ClusterProblem,
  equalCanonical,
  type ImageUpload,
  imageUploadId,
  isImageName,
  LEVEL_0_3,
  nameOf,
  normalImageTag,
  type Permissions,
  STACK_NAME,
} from '../../../model/index.ts';
import { requireFeature, type View } from '../../../store/index.ts';
import { invalid } from '../../access/errors.ts';
import { readRequest } from '../../access/requests.ts';
import { commit, consistentView, requireManager } from '../../docker/swarm/manager-access.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { route, unboundedRoute } from '../../http/route.ts';
import type { ApiPorts, ImagesPort } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

/** Real configurations have a few kilobytes. */
const MAX_UPLOAD_REQUEST_BYTES = 2 * 1024 * 1024;
/** A client that sends nothing for this long loses its turn. */
const LAYER_IDLE_MS = 60_000;

export const stackParameter = { stack: 'The stack. Without it, the request is about the whole cluster.' };

export function imageOperations(ports: ApiPorts): readonly Operation[] {
  return [
    {
      id: 'listImages',
      summary: 'List the images without a registry, and their copies',
      response: catalogImagesSchema,
      route: route('GET /ruche/v1/images', 'imageUpload', 'list', async ({ signal, identity }) =>
        json(catalogImages(await consistentView(ports.swarm, signal), identity?.permissions)),
      ),
    },
    {
      id: 'uploadImage',
      summary: 'Give a name to one image for each platform, or find out which layers must be sent first',
      request: uploadRequestSchema,
      response: uploadResponseSchema,
      route: unboundedRoute('POST /ruche/v1/images', 'imageUpload', 'create', (exchange) => upload(ports, exchange)),
    },
    {
      id: 'uploadLayer',
      summary: 'Send the layer with this diff ID as the body, which is a tar archive that may be compressed',
      query: stackParameter,
      response: emptySchema,
      route: unboundedRoute('PUT /ruche/v1/layers/{id}', 'imageUpload', 'update', async (exchange) => {
        const images = await requireUploads(ports, exchange);
        const chunks = bodyChunks(ports, exchange.request);
        await images.addLayer(requestedStack(exchange), exchange.param('id'), chunks, exchange.signal);
        return json({});
      }),
    },
    {
      id: 'removeImage',
      summary: 'Remove an uploaded name. Services keep the images that they need',
      query: { name: 'The uploaded name.', ...stackParameter },
      response: emptySchema,
      route: route('DELETE /ruche/v1/images', 'imageUpload', 'delete', async (exchange) => {
        const name = parseName(exchange.query.get('name') ?? '');
        const id = imageUploadId(requestedStack(exchange), name);
        exchange.subject = { id, name };
        await commit(ports.swarm, exchange.signal, 'the image', (view) => {
          if (view.get('imageUpload', id) === undefined)
            throw controlError('object-not-found', { object: 'uploaded image', id: name });
          return { preconditions: [], changes: [{ kind: 'remove', table: 'imageUpload', id }] };
        });
        return json({});
      }),
    },
  ];
}

/** Returns the `stack` parameter of a request. Rules and handlers must agree on it. */
export function requestedStack({ query }: Exchange): string | undefined {
  const stack = query.get('stack') ?? undefined;
  if (stack !== undefined && !STACK_NAME.test(stack)) throw invalid('stack must be a stack name');
  return stack;
}

export function readUploadRequest(exchange: Exchange): Promise<UploadRequest> {
  return readRequest(exchange, uploadRequestSchema, MAX_UPLOAD_REQUEST_BYTES);
}

function parseName(text: string): string {
  const isId = /^(sha256:)?[0-9a-f]{64}$/.test(text);
  if (isId || text.includes('@') || !isImageName(text))
    throw invalid('the image needs a name with an optional tag and without a digest, such as shop-web:v1');
  return normalImageTag(text);
}

async function requireUploads({ swarm, imageCopies }: ApiPorts, { signal }: Exchange): Promise<ImagesPort> {
  requireFeature(await consistentView(swarm, signal), { name: 'uploading an image', level: LEVEL_0_3 });
  const port = imageCopies?.();
  if (port === undefined) throw apiError('manager-not-ready');
  return port;
}

/** Yields a request's body. After an early end, it discards the rest, so that the client can read the error. */
async function* bodyChunks({ clock }: ApiPorts, request: IncomingMessage): AsyncGenerator<Buffer> {
  const expire = () => request.destroy(apiError('body-too-slow', { timeoutMs: LAYER_IDLE_MS }));
  let cancel = clock.after(LAYER_IDLE_MS, expire);
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      cancel();
      yield chunk;
      cancel = clock.after(LAYER_IDLE_MS, expire);
    }
  } finally {
    cancel();
    request.resume();
  }
}

async function upload(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const { signal, identity } = exchange;
  const { Stack, Configs, ...request } = await readUploadRequest(exchange);
  const Name = parseName(request.Name);
  const id = imageUploadId(Stack, Name);
  exchange.subject = { id, name: Name };
  const port = await requireUploads(ports, exchange);
  const configs = Configs.map((config) => Buffer.from(config, 'base64'));
  const progress = await port.addImages(Stack, configs);
  if ('missing' in progress) return json({ Missing: [...progress.missing], Images: [] } satisfies UploadResponse);

  const spec = { Name, ...(Stack !== undefined && { Stack }), Images: progress.images };
  const isRestricted = identity !== undefined && !identity.permissions.allows('images');
  const uploader = isRestricted ? { Name: identity.user.Spec.Name, Grants: identity.permissions.grants } : undefined;
  await commit(ports.swarm, signal, 'the image', (view, now) => uploadCreation(view, spec, uploader, now));
  exchange.subject = { id: progress.images.map(({ ID }) => ID).join(','), name: Name };
  await Promise.all(progress.images.map(({ ID }) => port.replicate(ID, signal)));
  const view = requireManager(ports.swarm).view();
  const Images = describeUpload(view, spec, visibleUses(view, identity?.permissions));
  return json({ Missing: [], Images } satisfies UploadResponse);
}

type Uses = ReadonlyMap<string, readonly ImageUse[]>;

function visibleUses(view: View, permissions: Permissions | undefined): Uses {
  const isVisible = ({ stack }: ImageUse) => permissions?.views(stack) ?? true;
  return new Map(Array.from(neededImages(view), ([id, uses]) => [id, uses.filter(isVisible)]));
}

/** Lists the uploaded names, and the other images that services need, as far as the permissions cover their stacks. */
function catalogImages(view: View, permissions?: Permissions): CatalogImage[] {
  const uses = visibleUses(view, permissions);
  const images = [...view.list('imageUpload')]
    .filter(({ Spec: { Stack } }) => Stack === undefined || (permissions?.views(Stack) ?? true))
    .flatMap(({ Spec, Internal: { Uploader } }) => {
      const hasOtherGrants = Uploader !== undefined && !equalCanonical(Uploader.Grants, permissions?.grants);
      const entries = describeUpload(view, Spec, uses);
      return hasOtherGrants ? entries.map((entry) => ({ ...entry, HasOtherGrants: true })) : entries;
    });
  const uploaded = new Set(images.map(({ ID }) => ID));
  for (const [ID, all] of uses) {
    if (uploaded.has(ID)) continue;
    for (const [Stack, inStack] of Map.groupBy(all, ({ stack }) => stack)) {
      const Name = inStack[0]?.reference ?? ID;
      images.push({ Name, ...(Stack && { Stack }), Origin: 'node', ID, ...describeCopies(view, ID, inStack) });
    }
  }
  return images.sort((a, b) => (a.Stack ?? '').localeCompare(b.Stack ?? '') || a.Name.localeCompare(b.Name));
}

function describeUpload(view: View, { Name, Stack, Images }: ImageUpload['Spec'], uses: Uses): CatalogImage[] {
  return Images.map((image) => ({
    Name,
    ...(Stack && { Stack }),
    Origin: 'upload',
    ...image,
    ...describeCopies(view, image.ID, uses.get(image.ID) ?? []),
  }));
}

function describeCopies(view: View, id: string, uses: readonly ImageUse[]) {
  const image = view.get('replicatedImage', id);
  const { Platform, SizeBytes, Failures = [] } = image?.Spec ?? {};
  return {
    ...(Platform !== undefined && SizeBytes !== undefined && { Platform, SizeBytes }),
    Copies: managersWithCopy(view, image)
      .map((node) => nameOf('node', node))
      .sort(),
    Failures: availableManagers(view).flatMap((node) =>
      Failures.filter(({ NodeID }) => NodeID === node.ID).map(({ Reason }) => ({ Node: nameOf('node', node), Reason })),
    ),
    Services: [...new Set(uses.map(({ service }) => service))].sort(),
  };
}

type Warnings = ClusterStatus['Warnings'];

/**
 * Describes the needed images that have fewer than two copies, for `ruche status`.
 *
 * @returns `problems` are failures that degrade the cluster. `warnings` are images that have one copy without a failure.
 */
export function imageWarnings(
  view: View,
  permissions?: Permissions,
): { problems: ClusterProblem[]; warnings: Warnings } {
  const problems: ClusterProblem[] = [];
  const singles: CatalogImage[] = [];
  for (const image of catalogImages(view, permissions)) {
    const { Name, Stack, ID, Copies, Failures, Services } = image;
    // An image without an entry is being copied for the first time.
    if (Services.length === 0 || Copies.length > 1 || view.get('replicatedImage', ID) === undefined) continue;
    const [failure] = Failures;
    const cause = failure === undefined ? '' : ` (${failure.Node}: ${failure.Reason})`;
    const identity = { Key: `image/${Stack ?? ''}/${ID}`, ...(Stack !== undefined && { Stack }) };
    if (Copies.length === 0) {
      const advice = 'bring back a node that has it, or build or upload it again and update the service with --force';
      const Message = `image ${Name} of ${formatList(Services)} has no copy on an available manager${cause}: ${advice}`;
      problems.push({ Message, ...identity });
    } else if (failure !== undefined) {
      problems.push({ Message: `image ${Name} has only one copy, on ${Copies[0]}${cause}`, ...identity });
    } else singles.push(image);
  }
  const advice = availableManagers(view).length === 1 ? 'add managers, or use a registry' : 'see "ruche image ls"';
  const groups = Map.groupBy(singles, ({ Stack, Copies }) => `${Stack} ${Copies[0]}`).values();
  const warnings = Array.from(groups, (images) => {
    const { Stack, Copies = [] } = images[0] ?? {};
    const names = [...new Set(images.map(({ Name }) => Name))];
    const subject = names.length === 1 ? `image ${names[0]} has` : `images ${formatList(names)} have`;
    return { Message: `${subject} only one copy, on ${Copies[0]}: ${advice}`, ...(Stack && { Stack }) };
  });
  return { problems, warnings };
}
