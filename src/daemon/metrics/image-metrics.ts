import { managersWithCopy, neededImages } from '../../control/index.ts';
import type { View } from '../../store/index.ts';
import { gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** Returns the metrics of the images without a registry, and of the registry logins that have a credential helper. */
export function imageMetrics(view: View): Metric[] {
  const copyCounts = Array.from(
    neededImages(view).keys(),
    (id) => managersWithCopy(view, view.get('replicatedImage', id)).length,
  );
  const classes = Map.groupBy(copyCounts, (count) => (count >= 2 ? '2+' : String(count)));
  const images = ['0', '1', '2+'].map((copies) => ({ labels: { copies }, value: classes.get(copies)?.length ?? 0 }));
  const refreshes = [...view.list('registryLogin')]
    .filter(({ Spec }) => Spec.Helper !== undefined)
    .map(({ Spec, Internal }) => ({
      labels: { registry: Spec.Registry, stack: Spec.Stack ?? '' },
      value: Internal.Problem === undefined ? 0 : 1,
    }));
  return [
    gauge('ruche_replicated_images', 'Number of needed images without a registry, by their available copies', images),
    gauge('ruche_registry_refresh_failing', 'Whether the credential helper of a registry login fails', refreshes),
  ];
}
