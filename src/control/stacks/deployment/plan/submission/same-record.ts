import { equalCanonical, type RevisionContent } from '../../../../../model/index.ts';

/** Reports whether a proposed revision records the same inputs for later deployments as the running one. */
export function hasSameRecord(running: RevisionContent, proposed: RevisionContent): boolean {
  const hasNewTexts = proposed.Checkout?.Project !== undefined && !equalCanonical(textsOf(running), textsOf(proposed));
  return !hasNewTexts && equalCanonical(recordOf(running), recordOf(proposed));
}

/** Returns the stored Compose files. Git can change their line ends in a checkout. */
function textsOf({ Checkout }: RevisionContent): Record<string, string> {
  const texts = Object.entries(Checkout?.Project?.Texts ?? {});
  return Object.fromEntries(texts.map(([path, text]) => [path, text.replaceAll('\r', '')]));
}

function recordOf({ Checkout = {}, Inputs }: RevisionContent) {
  // Ignore notes, absolute paths and remotes, which can differ between two checkouts of the same release.
  const { Notes: _notes, AbsolutePaths: _paths, Project: _project, ...rest } = Checkout;
  const { Repository: _repository, Folder: _folder, ...record } = rest;
  // Later plans must hide a command that now comes from a variable, even if its text has not changed.
  const hiddenFields = Object.entries(Inputs?.VariableFields ?? {}).flatMap(([service, fields]) =>
    Object.keys(fields).map((field) => `${service} ${field}`),
  );
  return { record, generation: Inputs?.VariablesGeneration ?? 0, hiddenFields: hiddenFields.sort() };
}
