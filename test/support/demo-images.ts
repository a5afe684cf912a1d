import { importImages } from './busybox.ts';
import type { Cluster } from './cluster.ts';

/** One talk spells the images of its demo this way, another that way. */
const owners = ['ippontrain', 'ippontain'];

/** What `slip` does as far as its network is not asked: it runs, and ends when it is told to. */
const slip = ['EXPOSE 8080', 'CMD ["sh", "-c", "trap \\"exit 0\\" TERM; echo slip on $HOSTNAME; sleep 86400 & wait"]'];

/** The talks' image `slip` in these versions, under both spellings, on every node. */
export async function importSlip(cluster: Cluster, ...versions: readonly string[]): Promise<void> {
  const names = owners.flatMap((owner) => versions.map((version) => `${owner}/slip:${version}`));
  const images = Object.fromEntries(names.map((name) => [name, slip]));
  for (const node of [cluster.manager, ...cluster.workers]) await importImages(node, images);
}
