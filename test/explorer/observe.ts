/** What a user can see of a stack from outside. */
import type { Cluster } from './cluster.ts';
import { hostOf, type Project } from './project.ts';
import { isPage, type Observation } from './record.ts';

interface Listed {
  readonly Spec: { readonly Name: string; readonly Labels?: Readonly<Record<string, string>> };
}

/** Reads the specs of a stack's services and secrets, as `docker service inspect` shows them. */
export async function readConfiguration(cluster: Cluster, stack: string) {
  const filters = JSON.stringify({ label: [`com.docker.stack.namespace=${stack}`] });
  const list = async (kind: string) => {
    const objects = await cluster.read<readonly Listed[]>(`/${kind}?${new URLSearchParams({ filters })}`);
    return objects.map(({ Spec }) => Spec).toSorted((a, b) => a.Name.localeCompare(b.Name));
  };
  const [services, secrets] = [await list('services'), await list('secrets')];
  const isOn = (label: string) => services.some(({ Labels }) => (Labels?.[label] ?? 'off') !== 'off');
  const hasStandby = isOn('ruche.volume.standby');
  return {
    text: JSON.stringify([services, secrets]),
    hasStandby,
    isProtected: hasStandby || isOn('ruche.volume.snapshots'),
  };
}

export async function observe(cluster: Cluster, { stack, publishedPort }: Project): Promise<Observation> {
  const host = hostOf(stack);
  const owner = await cluster.visit({ host, hasPassword: true });
  const anonymous = await cluster.visit({ host, hasPassword: false });
  const { text, ...protection } = await readConfiguration(cluster, stack);
  return {
    page: isPage(owner) ? owner : undefined,
    isGuarded: anonymous === 'failed' ? undefined : anonymous === 'denied',
    isPortOpen: await cluster.isOpen(publishedPort),
    configuration: text,
    ...protection,
  };
}
