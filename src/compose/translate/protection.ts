import { checkLabels, type ProtectionKey, protectionLabels, type StackProtection } from '../../model/index.ts';
import { compact } from '../records.ts';
import { failureOf, type Translation } from './context.ts';

/** Translates the top-level key `x-ruche`. The cluster applies it, because only the cluster knows the volumes of the images. */
export function translateProtection({ model, root }: Translation): StackProtection | undefined {
  const written = model['x-ruche'];
  if (written === undefined) return undefined;
  const { rehearse, domain, ...ofData } = written;
  // Any other key of `x-ruche`, even `off`, is a statement about the stack's data.
  if ((rehearse ?? domain) !== undefined && Object.keys(ofData).length === 0) return undefined;
  for (const [key, value] of Object.entries(ofData)) {
    const label = key === 'drill' ? 'ruche.backup.drill' : protectionLabels[key as ProtectionKey];
    const place = root.key('x-ruche', key);
    if (label === undefined)
      place.reject('invalid', 'unknown key; the keys here are standby, snapshots, backup, drill, rehearse, domain');
    else {
      const failure = failureOf(() => checkLabels({ [label]: value }, 'service'));
      if (failure !== undefined) place.reject('invalid', failure.replace(`label ${label}`, 'this'));
    }
  }
  const { standby: Standby, snapshots: Snapshots, backup: Backup, drill: Drill } = written;
  return compact<StackProtection>({ Standby, Snapshots, Backup, Drill });
}
