import { advise, databaseMountOf, dataNameOf } from '../../../../../model/index.ts';
import { type Finding, finding } from '../../../../runtime/write-context.ts';
import { compareCredentials, databaseInVolume, specsOfStack } from '../../../../volumes/records/index.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** Refuses a database with its own passwords that would be the first to open the files of another stack's database. */
export function copiedPasswordRefusals(proposed: ProposedRevision): Finding[] {
  const { view, content } = proposed;
  const refusals = content.Services.flatMap(({ Spec }) => {
    const mount = databaseMountOf(Spec);
    if (mount === undefined) return [];
    const Volume = dataNameOf(mount);
    const [origin] = [...view.find('volumeRecord', 'volume', Volume)].flatMap(({ CopiedFrom }) => CopiedFrom ?? []);
    const source = origin && databaseInVolume(specsOfStack(view, origin.Stack), origin.Volume);
    if (source === undefined || compareCredentials(view, source, Spec) !== 'different') return [];

    const name = nameOfSpec(Spec);
    const removal = { Kind: 'remove-volume', Volume } as const;
    const message = advise`${name}: its users and passwords would have no effect, because ${Volume} has the files of ${nameOfSpec(source)}; give it the same ones, or run "${removal}", deploy again, and restore a dump`;
    return finding('refusal', 'data-at-risk', name, message);
  });
  return refusals;
}
