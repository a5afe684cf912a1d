import { assert } from '../../../base/index.ts';
import type { RequestOf } from '../../../contract/index.ts';
import { controlError, isRemoved, putIfUnchanged } from '../../../control/index.ts';
import {
  DEFAULT_PREVIEW_LIMIT,
  DEFAULT_PREVIEW_TTL_SECONDS,
  isReservedForPreviews,
  type PreviewSettings,
  parsePreviewStack,
  previewStackName,
  stackId,
} from '../../../model/index.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

/** Changes the settings that the request has. A new lifetime applies from the next deployment of each preview. */
export async function updatePreviews(
  { swarm }: ApiPorts,
  exchange: Exchange,
  update: RequestOf<'POST /stacks/{name}/previews'>,
): Promise<PreviewSettings> {
  const name = exchange.param('name');
  exchange.subject = { id: undefined, name };
  if (isReservedForPreviews(name)) throw invalid('a preview cannot have previews of its own');
  if (parsePreviewStack(previewStackName(name, 'pr-1000')) === undefined || name.includes('.'))
    throw invalid(`the stack ${name} cannot have previews, because its name is too long or has a dot`);
  let Previews: PreviewSettings | undefined;
  await commit(swarm, exchange.signal, 'the stack', (view) => {
    const stack = view.get('stack', stackId(name));
    if (stack === undefined || isRemoved(stack))
      throw controlError('preview-refused', { reason: `the stack ${name} must first be deployed with "ruche deploy"` });
    Previews = { Limit: DEFAULT_PREVIEW_LIMIT, TTLSeconds: DEFAULT_PREVIEW_TTL_SECONDS, ...stack.Previews, ...update };
    return putIfUnchanged('stack', { ...stack, Previews });
  });
  assert(Previews !== undefined, 'a commit decides its transaction');
  return Previews;
}
