/** The rules that need a whole revision, with its images and its changes. Those of one service are in `services/admission`. */
import type { DataUpgrade } from '../../../../../model/index.ts';
import { type Finding, findingsAbout } from '../../../../runtime/write-context.ts';
import { type Exemption, exempt, type PlannedOrigin } from '../../../../services/admission/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { dataAtRisk, dataLeftBehind } from '../effects/change-effects.ts';
import { ipv6Findings } from '../effects/ipv6-clients.ts';
import type { PlanInputs, PlanRequest } from '../inputs.ts';
import { connectionFindings } from '../placement/connections.ts';
import { engineNameRefusals } from '../placement/engine-names.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { convertedDataWarnings, missingImageRefusals, repeatedRunQuestions } from '../rollback/rollback-warnings.ts';
import { volumeOptionRefusals } from '../volumes/changed-options.ts';
import { copiedPasswordRefusals } from '../volumes/copied-passwords.ts';
import { hostnameQuestions } from '../volumes/databases.ts';
import { findUnusableData } from '../volumes/existing-volumes.ts';
import { describeFailoverGaps } from '../volumes/failover-gaps.ts';
import { hiddenFileQuestions } from '../volumes/hidden-files.ts';
import { describeSplitGroups, dumpChoiceRefusals, protectionFindings } from '../volumes/protection.ts';
import { secondWriterFindings } from '../volumes/second-writers.ts';
import { returningCopyQuestions } from '../volumes/written-files.ts';
import { emptiedVariables } from './emptied-variables.ts';

/** The state before and after a revision. */
export interface RevisionWrite {
  readonly proposed: ProposedRevision;
  readonly request: PlanRequest;
  readonly inputs: PlanInputs;
  readonly changes: readonly ServiceChange[];
  readonly upgrades: readonly DataUpgrade[];
}

type Answers = Readonly<Record<PlannedOrigin | 'removal', 'apply' | Exemption>>;

interface RevisionRule {
  readonly name: string;
  readonly on: Answers;
  /** Each finding has its own severity. */
  check(write: RevisionWrite): readonly Finding[];
}

const noServices = exempt('a removal leaves no service');
const passedEarlier = exempt('the files passed this rule when they were deployed, and it must not block a way back');
const newRevision = exempt('a deployment returns to no earlier revision');
const sealedCopy = exempt('a clone copies services that have passed this rule');

const always: Answers = {
  deploy: 'apply',
  preview: 'apply',
  rollback: 'apply',
  restore: 'apply',
  clone: 'apply',
  removal: 'apply',
};

const newFiles: Answers = {
  deploy: 'apply',
  preview: 'apply',
  rollback: passedEarlier,
  restore: passedEarlier,
  clone: sealedCopy,
  removal: noServices,
};

const earlierRevisions: Answers = {
  deploy: newRevision,
  preview: newRevision,
  rollback: 'apply',
  restore: 'apply',
  clone: sealedCopy,
  removal: noServices,
};

const REVISION_RULES: readonly RevisionRule[] = [
  {
    name: 'hostnames',
    on: newFiles,
    check: ({ proposed, inputs }) => hostnameQuestions(proposed, inputs.volumes?.images),
  },
  { name: 'copied-passwords', on: newFiles, check: ({ proposed }) => copiedPasswordRefusals(proposed) },
  {
    name: 'hidden-files',
    on: newFiles,
    check: ({ proposed, inputs }) => hiddenFileQuestions(proposed, inputs.volumes?.images),
  },
  { name: 'connections', on: newFiles, check: ({ proposed }) => connectionFindings(proposed) },
  { name: 'volume-options', on: newFiles, check: ({ proposed }) => volumeOptionRefusals(proposed) },
  { name: 'engine-names', on: newFiles, check: ({ proposed }) => engineNameRefusals(proposed) },
  { name: 'ipv6-clients', on: newFiles, check: ({ proposed }) => ipv6Findings(proposed) },
  {
    name: 'unprotected-data',
    on: newFiles,
    check: ({ proposed, request }) =>
      protectionFindings(proposed, request.kind === 'deploy' ? request.sent.Protection : undefined),
  },
  { name: 'inherited-dumps', on: newFiles, check: ({ proposed }) => dumpChoiceRefusals(proposed) },
  { name: 'unusable-data', on: always, check: unusableData },
  { name: 'second-writers', on: always, check: ({ proposed, changes }) => secondWriterFindings(proposed, changes) },
  { name: 'unused-data', on: always, check: dataQuestions },
  {
    name: 'empty-variables',
    on: newFiles,
    check: ({ proposed, changes }) =>
      findingsAbout('question', proposed.stack, { 'empty-variable': emptiedVariables(changes) }),
  },
  {
    name: 'missing-images',
    on: earlierRevisions,
    check: ({ proposed, changes }) => missingImageRefusals(proposed, changes),
  },
  {
    name: 'converted-data',
    on: earlierRevisions,
    check: ({ proposed, changes }) => convertedDataWarnings(proposed, changes),
  },
  {
    name: 'repeated-runs',
    on: earlierRevisions,
    check: ({ proposed, changes }) => changes.flatMap((change) => repeatedRunQuestions(proposed.view, change)),
  },
  { name: 'writable-copies', on: earlierRevisions, check: ({ changes }) => changes.flatMap(returningCopyQuestions) },
];

/** Returns the findings of all rules that apply to an origin. */
export function reviewRevision(origin: keyof Answers, write: RevisionWrite): Finding[] {
  return REVISION_RULES.filter(({ on }) => on[origin] === 'apply').flatMap(({ check }) => check(write));
}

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
