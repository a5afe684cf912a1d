import { parseExact } from '../../../engine/docker/index.ts';
import { encodeJson } from '../../../model/index.ts';
import { onlyClientHas, onlyEngineHas, type Translation } from './translation.ts';

type Document = Readonly<Record<string, unknown>>;
type Translator = (translation: Translation, document: unknown) => unknown;

/** Translators for responses whose fields differ between API versions, by endpoint. */
const translators: Readonly<Record<string, Translator>> = {
  'GET /images/json': (translation, document) => eachObject(document, (image) => translateSize(translation, image)),
  'GET /images/{name:.*}/json': (translation, document) =>
    eachObject(document, (image) => translateImage(translation, image)),
  'GET /containers/{id}/json': (translation, document) =>
    eachObject(document, (container) => translateContainer(translation, container)),
  'GET /system/df': (translation, document) => eachObject(document, (usage) => translateUsage(translation, usage)),
};

/** Container-only fields that API 1.50 removed from image configurations. */
const containerOnlyFields = [
  ...['Hostname', 'Domainname', 'AttachStdin', 'AttachStdout', 'AttachStderr', 'Tty', 'OpenStdin', 'StdinOnce'],
  ...['Image', 'MacAddress', 'NetworkDisabled', 'StopTimeout'],
];

const VIRTUAL_SIZE_REMOVED = 44;
const IMAGE_CONTAINER_REMOVED = 45;
const IMAGE_CONFIG_TRIMMED = 50;
/** API 1.42 also removed `BuilderSize` from `GET /system/df`. */
const KERNEL_MEMORY_REMOVED = 42;

/** Returns whether the engine's response must be translated for the client. */
export function hasResponseRules(translation: Translation): boolean {
  return translation.client !== translation.engine && translators[translation.endpoint] !== undefined;
}

/** Rewrites a JSON response to match the client's API version. */
export function translateResponse(translation: Translation, text: string): string {
  const translate = translators[translation.endpoint];
  return translate === undefined ? text : `${encodeJson(translate(translation, parseExact(text)))}\n`;
}

function eachObject(document: unknown, translate: (object: Document) => Document): unknown {
  if (Array.isArray(document)) return document.map((item) => eachObject(item, translate));
  // A non-array object has string keys.
  return typeof document === 'object' && document !== null ? translate(document as Document) : document;
}

function translateSize(translation: Translation, image: Document): Document {
  if (onlyClientHas(translation, VIRTUAL_SIZE_REMOVED)) return without(image, ['VirtualSize']);
  if (onlyEngineHas(translation, VIRTUAL_SIZE_REMOVED)) return { ...image, VirtualSize: image.Size };
  return image;
}

function translateImage(translation: Translation, image: Document): Document {
  let translated = translateSize(translation, image);
  if (onlyClientHas(translation, IMAGE_CONTAINER_REMOVED))
    translated = without(translated, ['Container', 'ContainerConfig']);
  if (!onlyClientHas(translation, IMAGE_CONFIG_TRIMMED)) return translated;
  return { ...translated, Config: eachObject(translated.Config, (config) => without(config, containerOnlyFields)) };
}

function translateContainer(translation: Translation, container: Document): Document {
  if (!onlyClientHas(translation, KERNEL_MEMORY_REMOVED)) return container;
  const HostConfig = eachObject(container.HostConfig, (config) =>
    without(
      config,
      ['KernelMemory', 'KernelMemoryTCP'].filter((name) => config[name] === 0),
    ),
  );
  return { ...container, HostConfig };
}

function translateUsage(translation: Translation, usage: Document): Document {
  const Images = eachObject(usage.Images, (image) => translateSize(translation, image));
  const translated = 'Images' in usage ? { ...usage, Images } : usage;
  return onlyClientHas(translation, KERNEL_MEMORY_REMOVED) ? without(translated, ['BuilderSize']) : translated;
}

function without(object: Document, names: readonly string[]): Document {
  return Object.fromEntries(Object.entries(object).filter(([name]) => !names.includes(name)));
}
