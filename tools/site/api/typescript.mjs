// Prints the TypeScript library's API as JSON (see tools/site/README.md). It reads the declarations that the package
// ships, using TypeScript 5, because TypeScript 7 has no stable compiler API.
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildDeclarations } from '../../build-declarations.mjs';
import { requireTool } from '../packages/index.mjs';

/** @import { ApiField, ApiItem } from '../types.d.ts' */
/** @import TS from 'typescript' */

/** @type {typeof TS} */
const ts = requireTool('typescript');
const { SymbolFlags, ModifierFlags } = ts;

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'sidelog-types-')));
process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
buildDeclarations(folder);

const entry = join(folder, 'client/client.d.ts');
const program = ts.createProgram([entry], {
  strict: true,
  module: ts.ModuleKind.Preserve,
  lib: ['lib.esnext.d.ts'],
  types: ['node'],
});
const checker = program.getTypeChecker();

/** @type {(symbol: TS.Symbol) => TS.Symbol} */
const resolveAlias = (symbol) =>
  symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
/** @type {(node: TS.Node) => boolean} */
const isOurs = (node) => node.getSourceFile().fileName.startsWith(folder);
const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)));
/** The public name of each symbol. `sourceOf` adds the types that signatures use but the package does not export. */
const names = new Map(exported.map((symbol) => [resolveAlias(symbol), symbol.name]));

/**
 * @param {TS.Node} node
 * @returns {TS.Symbol[]}
 */
function referencedTypes(node) {
  const nested = node.getChildren().flatMap(referencedTypes);
  if (!ts.isTypeReferenceNode(node)) return nested;
  const symbol = resolveAlias(checker.getSymbolAtLocation(node.typeName));
  const isRelevant = !(symbol.flags & SymbolFlags.TypeParameter) && symbol.declarations?.some(isOurs);
  return isRelevant ? [symbol, ...nested] : nested;
}

/**
 * @param {TS.Node} node
 * @returns {string}
 */
function sourceOf(node) {
  for (const symbol of referencedTypes(node)) {
    const isTaken = names.has(symbol) || [...names.values()].includes(symbol.name);
    if (!isTaken && !(symbol.flags & SymbolFlags.Class)) names.set(symbol, symbol.name);
  }
  const text = node.getText().replace(/^(export )?(declare )?|;$|\btypes\.(?=[A-Z])/g, '');
  return text.replace(
    /\w+/g,
    (word) => exported.find((symbol) => resolveAlias(symbol).name === word)?.name ?? word,
  );
}

/** @type {(text: string) => string} */
const oneLine = (text) =>
  text
    .replace(/\/\*\*.*?\*\//gs, '')
    .replace(/\s+/g, ' ')
    .replaceAll('; }', ' }');

/**
 * @param {TS.Symbol} symbol
 * @returns {string}
 */
function docOf(symbol) {
  const tags = symbol
    .getJsDocTags(checker)
    .map(({ name, text }) => `*${name}* ${ts.displayPartsToString(text)}`);
  return [ts.displayPartsToString(symbol.getDocumentationComment(checker)), ...tags].join('\n\n').trim();
}

/**
 * @param {TS.Symbol} symbol
 * @param {string} name
 * @returns {ApiItem}
 */
function describeFunction(symbol, name) {
  return { name, doc: docOf(symbol), signatures: symbol.declarations.map((node) => oneLine(sourceOf(node))) };
}

/**
 * @param {TS.Type} type
 * @returns {string}
 */
function evaluated(type) {
  const { NoTruncation, InTypeAlias, UseSingleQuotesForStringLiteralType } = ts.TypeFormatFlags;
  return checker.typeToString(
    type,
    undefined,
    NoTruncation | InTypeAlias | UseSingleQuotesForStringLiteralType,
  );
}

/**
 * @param {TS.Symbol} symbol
 * @returns {ApiField}
 */
function describeField(symbol) {
  const node = /** @type {TS.PropertySignature | undefined} */ (symbol.valueDeclaration)?.type;
  const isDerived = node === undefined || /\btypeof\b/.test(node.getText());
  const type = isDerived ? evaluated(checker.getTypeOfSymbol(symbol)) : oneLine(sourceOf(node));
  const isOptional = (symbol.flags & SymbolFlags.Optional) !== 0;
  return {
    name: symbol.name,
    isOptional,
    type: isOptional ? type.replace(/ \| undefined$/, '') : type,
    doc: docOf(symbol),
  };
}

/**
 * @param {TS.Symbol} member
 * @returns {boolean}
 */
function isPublic({ name, declarations = [] }) {
  /** @type {(node: TS.Declaration) => number} */
  const isHidden = (node) => ts.getCombinedModifierFlags(node) & ModifierFlags.NonPublicAccessibilityModifier;
  return !name.startsWith('#') && declarations.every((node) => isOurs(node) && !isHidden(node));
}

/**
 * @param {TS.Type} type
 * @returns {{ fields: ApiField[], methods: ApiItem[] }}
 */
function membersOf(type) {
  const members = checker.getPropertiesOfType(type).filter(isPublic);
  /** @type {(member: TS.Symbol) => number} */
  const isMethod = (member) => member.flags & SymbolFlags.Method;
  /** @type {(member: TS.Symbol) => string} */
  const nameOf = (member) => member.name.replace(/^__@(\w+)@\d+$/, 'Symbol.$1');
  return {
    fields: members.filter((member) => !isMethod(member)).map(describeField),
    methods: members.filter(isMethod).map((member) => describeFunction(member, nameOf(member))),
  };
}

/**
 * @param {TS.Symbol} symbol
 * @param {string} name
 * @param {TS.Type} type
 * @returns {Omit<ApiItem, 'name' | 'doc'>}
 */
function describeObject(symbol, name, type) {
  const [node] = /** @type {TS.DeclarationWithTypeParameterChildren[]} */ (symbol.declarations);
  const parameters = node.typeParameters ? `<${node.typeParameters.map(sourceOf).join(', ')}>` : '';
  const base =
    checker.getPropertyOfType(type, 'stack') && ts.isClassDeclaration(node) ? ' extends Error' : '';
  const signatures = [`${ts.isClassDeclaration(node) ? 'class' : 'interface'} ${name}${parameters}${base}`];
  const { fields, methods } = membersOf(type);
  // An application cannot call a constructor that takes internal types.
  const creator = symbol.members?.get(ts.InternalSymbolName.Constructor);
  if (creator?.declarations.flatMap(referencedTypes).every((used) => names.has(used)))
    methods.unshift(describeFunction(creator, 'constructor'));
  return { signatures, fields, methods };
}

/**
 * @param {TS.Symbol} symbol
 * @param {string} name
 * @returns {Omit<ApiItem, 'name' | 'doc'>}
 */
function describeType(symbol, name) {
  if (symbol.flags & SymbolFlags.Variable) {
    const type = checker.getTypeOfSymbol(symbol);
    const { fields } = membersOf(type);
    return {
      signatures: [fields.length > 0 ? `const ${name}` : `const ${name}: ${evaluated(type)}`],
      fields,
    };
  }
  const [node] = symbol.declarations;
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  if (!ts.isTypeAliasDeclaration(node) || (!type.isUnion() && type.getProperties().some(isPublic)))
    return describeObject(symbol, name, type);
  return {
    signatures: [/\btypeof\b/.test(node.getText()) ? `type ${name} = ${evaluated(type)}` : sourceOf(node)],
  };
}

const api = { functions: [], types: [] };
for (const [symbol, name] of names) {
  if (symbol.flags & SymbolFlags.Function) api.functions.push(describeFunction(symbol, name));
  else api.types.push({ name, doc: docOf(symbol), ...describeType(symbol, name) });
}
console.log(JSON.stringify(api));
