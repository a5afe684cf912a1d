import { expandTemplate, type TemplateContext } from '../../go-template/index.ts';
import { fail } from '../diagnostics.ts';
import { failureOf, type Place } from './context.ts';

/** Matches an action that uses the data of a Swarm template, or that escapes text for one. */
const SWARM_ACTION = /\{\{(?:[^{}]*\.(?:Service|Node|Task)\b|-? ?["`])/;

const placeholder: TemplateContext = {
  Service: { ID: 'id', Name: 'name' },
  Node: { ID: 'id', Hostname: 'name', Platform: { Architecture: 'x86_64', OS: 'linux' } },
  Task: { ID: 'id', Name: 'name', Slot: '1' },
};

/**
 * Prepares a text for a spec field in which the cluster expands Go templates. Compose has no templates, so braces that
 * are meant for the application, as in `{{ level }}`, are escaped.
 */
export function templateField(text: string, place: Place): string {
  place.spend('bytes', text.length);
  if (!text.includes('{{')) return text;
  const isTemplate = SWARM_ACTION.test(text);
  const field = isTemplate ? text : text.replaceAll('{{', '{{"{{"}}');
  if (!isTemplate) place.note('The braces are escaped, so that the container gets this text as it is written.');
  // Validation expands the templates with one budget for each service. This budget is for the whole stack. Any other
  // error is left to validation.
  const { templateBudget } = place.translation;
  const failure = failureOf(() => expandTemplate(field, placeholder, {}, templateBudget));
  if (failure !== undefined && templateBudget.isExhausted) fail(place.location, failure, 'too-large');
  return field;
}
