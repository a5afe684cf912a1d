import {
  catalogImagesSchema,
  emptySchema,
  type UploadResponse,
  uploadRequestSchema,
  uploadResponseSchema,
} from '../../../contract/index.ts';
import { controlError, uploadCreation } from '../../../control/index.ts';
import { imageUploadId, isImageName, LEVEL_0_3, normalImageTag } from '../../../model/index.ts';
import { catalogImages, describeUpload, visibleUses } from '../../../status/index.ts';
import { requireFeature } from '../../../store/index.ts';
import { readUploadRequest, requestedStack } from '../../access/requests.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { bodyChunks } from '../../http/raw-body.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { route, unboundedRoute } from '../../http/route.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts, ImagesPort } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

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
        const chunks = bodyChunks(ports.clock, exchange.request);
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
