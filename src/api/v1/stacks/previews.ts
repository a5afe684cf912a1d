import { assert } from '../../../base/index.ts';
import type { RequestOf } from '../../../contract/index.ts';
import { controlError, isRemoved, putIfUnchanged } from '../../../control/index.ts';
import {
  advise,
  DEFAULT_PREVIEW_LIMIT,
  DEFAULT_PREVIEW_TTL_SECONDS,
  exactHostListType,
  isReservedForPreviews,
  type PreviewSettings,
  parsePreviewStack,
  previewStackName,
  stackId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { commit } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';

type PreviewUpdate = RequestOf<'POST /stacks/{name}/previews'>;

/**
 * The privileges that previews can have. The others would have no effect, because `checkPreviewIsolation` or the
 * allowlist rejects what they allow, or because they concern a user and not a spec. Secrets and configs must be named
 * one by one.
 */
const PREVIEW_PRIVILEGE =
  /^((secret|config):|(capability|host|host-device|host-namespace|images|label|log-driver|network-options|privileged|security-options|volume-options)(:|$))/;

/** Changes the settings that the request has. They apply from the next change of each preview. */
export async function updatePreviews(
  { swarm }: ApiPorts,
  exchange: Exchange,
  update: PreviewUpdate,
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
      throw controlError('preview-refused', {
        reason: advise`the stack ${name} must first be deployed with "${{ Kind: 'deploy' }}"`,
      });
    Previews = applyUpdate(stack.Previews, update);
    for (const privilege of Previews.Allow ?? []) checkPrivilege(privilege, Previews);
    if (Previews.Enabled && Previews.Domain !== undefined) checkDomain(view, name, Previews.Domain);
    return putIfUnchanged('stack', { ...stack, Previews });
  });
  assert(Previews !== undefined, 'a commit decides its transaction');
  return Previews;
}

/** An empty value restores the default of a setting. It is not stored, because it would need a feature level. */
function applyUpdate(stored: PreviewSettings | undefined, update: PreviewUpdate): PreviewSettings {
  const defaults = { Limit: DEFAULT_PREVIEW_LIMIT, TTLSeconds: DEFAULT_PREVIEW_TTL_SECONDS };
  const {
    Allow = [],
    Domain,
    MaxReplicas,
    MemoryBytes,
    MaxNetworks,
    DiskBytes,
    ...required
  } = { ...defaults, ...stored, ...update };
  return {
    ...required,
    ...(Allow.length > 0 && { Allow: [...new Set(Allow)] }),
    ...(Domain && { Domain }),
    ...(MaxReplicas && { MaxReplicas }),
    ...(MemoryBytes && { MemoryBytes }),
    ...(MaxNetworks && { MaxNetworks }),
    ...(DiskBytes && { DiskBytes }),
  };
}

function checkPrivilege(privilege: string, { Domain }: PreviewSettings): void {
  if (privilege === 'secret' || privilege === 'config')
    throw invalid(`previews cannot have every ${privilege}; name each one, as in ${privilege}:NAME`);
  if (!PREVIEW_PRIVILEGE.test(privilege))
    throw invalid(
      `previews cannot have the privilege ${privilege}, because they use only their own volumes and networks, publish no ports, reserve nothing and manage nothing`,
    );
  if (Domain !== undefined && privilege.split(':')[0] === 'host')
    throw invalid(`previews with a domain use only names in ${Domain}, so remove the privilege ${privilege}`);
}

function checkDomain(view: View, stack: string, domain: string): void {
  if (exactHostListType.parse(domain)?.[0] !== domain)
    throw invalid(`"${domain}" is not a domain; use a lowercase name without a wildcard, such as previews.example.net`);
  // The pull requests of two repositories have the same numbers, so their previews would compete for host names.
  const other = [...view.list('stack')].find(
    ({ Spec, Previews }) => Spec.Name !== stack && Previews?.Enabled && Previews.Domain === domain,
  );
  if (other !== undefined)
    throw invalid(
      `the previews of ${other.Spec.Name} already use ${domain}; give each stack its own, such as ${stack}.${domain}`,
    );
}
