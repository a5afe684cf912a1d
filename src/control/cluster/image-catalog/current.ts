import { localImageIds } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { hasActiveTask, neededImages } from './uses.ts';

/** Returns the names of the images without a registry that the services run now, by image ID. */
export function currentImages(view: View): ReadonlyMap<string, string> {
  const uses = neededImages(view);
  const names = new Map<string, string>();
  for (const template of view.list('template')) {
    const service = view.get('service', template.ServiceID);
    if (service === undefined) continue;
    if (service.Internal.SpecVersion !== template.SpecVersion && !hasActiveTask(view, template)) continue;
    for (const id of localImageIds(template)) names.set(id, uses.get(id)?.[0]?.reference ?? id);
  }
  return names;
}
