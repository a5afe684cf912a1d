import { distinctKeys, type Kind } from '../kind.ts';
import { joinsIngress } from '../network/rules.ts';
import { imageRequestOf } from '../spec/image.ts';
import type { TaskTemplate } from '../spec/task-template.ts';

/** The key of the ingress network in the `network` indexes. Services and templates do not reference that network by ID. */
export const INGRESS = 'ingress';

export const taskTemplateKind: Kind<TaskTemplate, 'network' | 'imageRequest'> = {
  indexes: {
    // The networks that the template's tasks join.
    network: (template) =>
      distinctKeys([
        ...(template.Spec.Networks ?? []).map(({ Target }) => Target),
        joinsIngress(template, template.ServiceLabels) ? INGRESS : undefined,
      ]),
    // The resolution that the template's tasks wait for.
    imageRequest: (template) => imageRequestOf(template.Image),
  },
};
