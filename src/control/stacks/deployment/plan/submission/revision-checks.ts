/** The checks of the rules that need a whole revision. `services/admission/rules.ts` says to which origins each applies. */
import type { DataUpgrade } from '../../../../../model/index.ts';
import { type Finding, findingsAbout } from '../../../../runtime/write-context.ts';
import type { PlannedOrigin, RevisionChecks, RevisionRuleName } from '../../../../services/admission/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { dataAtRisk, dataLeftBehind } from '../effects/change-effects.ts';
import { ipv6Findings } from '../effects/ipv6-clients.ts';
import { type PlanInputs, type PlanRequest, readImages } from '../inputs.ts';
import { connectionFindings } from '../placement/connections.ts';
import { engineNameRefusals } from '../placement/engine-names.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { convertedDataWarnings, missingImageRefusals, repeatedRunQuestions } from '../rollback/rollback-warnings.ts';
import { volumeOptionRefusals } from '../volumes/changed-options.ts';
import { copiedPasswordRefusals } from '../volumes/copied-passwords.ts';
import { dumpRefusals, hostnameQuestions, scratchDatabaseRefusals } from '../volumes/databases.ts';
import { findUnusableData } from '../volumes/existing-volumes.ts';
import { describeFailoverGaps } from '../volumes/failover-gaps.ts';
import { hiddenFileQuestions } from '../volumes/hidden-files.ts';
import { ignoredHostFindings } from '../volumes/ignored-host-files.ts';
import {
  dataMoveQuestions,
  describeSplitGroups,
  dumpChoiceRefusals,
  protectionFindings,
} from '../volumes/protection.ts';
import { secondWriterFindings } from '../volumes/second-writers.ts';
import { unreadImageOmissions } from '../volumes/unread-images.ts';
import { returningCopyQuestions } from '../volumes/written-files.ts';
import { emptiedVariables } from './emptied-variables.ts';
import { otherProjectOmissions } from './other-project.ts';

/** The state before and after a revision. */
export interface RevisionWrite {
  readonly origin: PlannedOrigin;
  /** What the user gives up, each as `CODE:NAME`. */
  readonly accepted: readonly string[];
  readonly proposed: ProposedRevision;
  readonly request: PlanRequest;
  readonly inputs: PlanInputs;
  readonly changes: readonly ServiceChange[];
  readonly upgrades: readonly DataUpgrade[];
}

/** Returns the check of a rule whose violations a planning step comes across while it does its work. */
function recordedBy(rule: RevisionRuleName) {
  return ({ proposed }: RevisionWrite) => proposed.violations[rule] ?? [];
}

export const REVISION_CHECKS: RevisionChecks<RevisionWrite> = {
  project: ({ proposed, request, changes }) =>
    request.kind === 'deploy' && request.sent.IsNamedByFolder ? otherProjectOmissions(proposed, changes) : [],
  'unread-images': ({ changes, inputs }) => unreadImageOmissions(changes, inputs.volumes?.images),
  'anonymous-volumes': recordedBy('anonymous-volumes'),
  'scratch-databases': ({ proposed, inputs }) => scratchDatabaseRefusals(proposed, readImages(inputs)),
  'added-writers': recordedBy('added-writers'),
  'impossible-dumps': ({ proposed, inputs }) => dumpRefusals(proposed, readImages(inputs)),
  'partial-handovers': recordedBy('partial-handovers'),
  'existing-volumes': recordedBy('existing-volumes'),
  'data-moves': ({ proposed }) => dataMoveQuestions(proposed),
  'ignored-host-files': ({ proposed, inputs }) => ignoredHostFindings(proposed.stack, inputs.volumes?.ignoredPaths),
  'database-files': recordedBy('database-files'),
  hostnames: ({ proposed, inputs }) => hostnameQuestions(proposed, readImages(inputs)),
  'copied-passwords': ({ proposed }) => copiedPasswordRefusals(proposed),
  'hidden-files': ({ proposed, inputs }) => hiddenFileQuestions(proposed, readImages(inputs)),
  connections: ({ proposed }) => connectionFindings(proposed),
  'volume-options': ({ proposed }) => volumeOptionRefusals(proposed),
  'engine-names': ({ proposed }) => engineNameRefusals(proposed),
  'ipv6-clients': ({ proposed }) => ipv6Findings(proposed),
  'unprotected-data': ({ proposed, request }) =>
    protectionFindings(proposed, request.kind === 'deploy' ? request.sent.Protection : undefined),
  'inherited-dumps': ({ proposed }) => dumpChoiceRefusals(proposed),
  'unusable-data': unusableData,
  'second-writers': ({ proposed, changes }) => secondWriterFindings(proposed, changes),
  'unused-data': dataQuestions,
  'empty-variables': ({ proposed, changes }) =>
    findingsAbout('question', proposed.stack, { 'empty-variable': emptiedVariables(changes) }),
  'missing-images': ({ proposed, changes }) => missingImageRefusals(proposed, changes),
  'converted-data': ({ proposed, changes }) => convertedDataWarnings(proposed, changes),
  'repeated-runs': ({ proposed, changes }) => changes.flatMap((change) => repeatedRunQuestions(proposed.view, change)),
  'writable-copies': ({ changes }) => changes.flatMap(returningCopyQuestions),
  regrouping: recordedBy('regrouping'),
};

function unusableData({ proposed, inputs, changes }: RevisionWrite): Finding[] {
  const isRestoring = inputs.volumeSteps?.some(({ Kind }) => Kind === 'restore');
  return isRestoring ? [] : findUnusableData(proposed.view, changes);
}

/** Asks before the services stop using any of their data. */
function dataQuestions({ proposed: { view, stack }, changes, upgrades }: RevisionWrite): Finding[] {
  return findingsAbout('question', stack, {
    'data-left-behind': dataLeftBehind(view, stack, changes, upgrades),
    'data-at-risk': [
      ...dataAtRisk(view, changes),
      ...describeSplitGroups(changes),
      ...describeFailoverGaps(view, changes),
    ],
  });
}
