import type { UploadRequest } from '../../../contract/index.ts';
import { controlError, uploadCreation } from '../../../control/index.ts';
import { imageUploadId, isImageName, normalImageTag } from '../../../model/index.ts';
import { catalogImages, describeUpload, visibleUses } from '../../../status/index.ts';
import { requestedStack } from '../../access/requests.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { bodyChunks } from '../../http/raw-body.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import { uploadLimitBytes } from '../../manager/stack-limits.ts';
import type { ApiPorts, ImagesPort } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { booleanParameter } from '../stacks/submit.ts';

export function imageHandlers(ports: ApiPorts) {
  return {
    'GET /images': async ({ signal, identity }) =>
      json(catalogImages(await consistentView(ports.swarm, signal), identity?.permissions)),
    'GET /base-images': async ({ queryParams, signal }) => {
      const ID = await ports.imageCopies?.()?.findBase(parseName(queryParams.get('name') ?? ''), '', signal);
      return json(ID === undefined ? {} : { ID });
    },
    'POST /images': (exchange, body) => upload(ports, exchange, body),
    'PUT /layers/{id}': async (exchange) => {
      const images = await requireUploads(ports, exchange);
      const chunks = bodyChunks(ports.clock, exchange.request);
      const view = requireManager(ports.swarm).view();
      const maxBytes = uploadLimitBytes(view, exchange.identity?.permissions);
      const limit = maxBytes === undefined ? undefined : { view, maxBytes };
      await images.addLayer(requestedStack(exchange.queryParams), exchange.param('id'), chunks, exchange.signal, limit);
      return json({});
    },
    'DELETE /images': async (exchange) => {
      const name = parseName(exchange.queryParams.get('name') ?? '');
      const id = imageUploadId(requestedStack(exchange.queryParams), name);
      exchange.subject = { id, name };
      await commit(ports.swarm, exchange.signal, 'the image', (view) => {
        if (view.get('imageUpload', id) === undefined)
          throw controlError('object-not-found', { object: 'uploaded image', id: name });
        return { preconditions: [], changes: [{ kind: 'remove', table: 'imageUpload', id }] };
      });
      return json({});
    },
  } satisfies Handlers;
}

function parseName(text: string): string {
  const isId = /^(sha256:)?[0-9a-f]{64}$/.test(text);
  if (isId || text.includes('@') || !isImageName(text))
    throw invalid('the image needs a name with an optional tag and without a digest, such as shop-web:v1');
  return normalImageTag(text);
}

async function requireUploads({ swarm, imageCopies }: ApiPorts, { signal }: Exchange): Promise<ImagesPort> {
  await consistentView(swarm, signal);
  const port = imageCopies?.();
  if (port === undefined) throw apiError('manager-not-ready');
  return port;
}

async function upload(ports: ApiPorts, exchange: Exchange<'background-copy'>, body: UploadRequest) {
  const { signal, identity } = exchange;
  const { Stack, Configs, ...request } = body;
  const Name = parseName(request.Name);
  const id = imageUploadId(Stack, Name);
  const copies = booleanParameter(exchange, 'background-copy') ? 1 : 2;
  exchange.subject = { id, name: Name };
  const port = await requireUploads(ports, exchange);
  const configs = Configs.map((config) => Buffer.from(config, 'base64'));
  const progress = await port.addImages(Stack, configs);
  if ('missing' in progress) return json({ Missing: [...progress.missing], Images: [] });

  const spec = { Name, ...(Stack !== undefined && { Stack }), Images: progress.images };
  const isRestricted = identity !== undefined && !identity.permissions.allows('images');
  const uploader = isRestricted ? { Name: identity.user.Spec.Name, Grants: identity.permissions.grants } : undefined;
  await commit(ports.swarm, signal, 'the image', (view, now) => uploadCreation(view, spec, uploader, now));
  exchange.subject = { id: progress.images.map(({ ID }) => ID).join(','), name: Name };
  await Promise.all(progress.images.map(({ ID }) => port.replicate(ID, signal, copies)));
  const view = requireManager(ports.swarm).view();
  const Images = describeUpload(view, spec, visibleUses(view, identity?.permissions));
  return json({ Missing: [], Images });
}
