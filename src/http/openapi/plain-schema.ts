// Reduces a JSON Schema to the subset of OpenAPI 3.0 that code generators translate correctly: objects, arrays,
// scalars, string enums and "any value". Constraints are dropped, because the server checks them. Defaults are
// dropped, because some generated clients would send them in a PATCH.
import type { Schema } from '../fields.ts';
import { type Properties, ref } from './schemas.ts';

const ANY: Schema = { nullable: true };

export class PlainSchemas {
  readonly #exact: Properties;

  /** `exact` has the named schemas of the exact document. */
  constructor(exact: Properties) {
    this.#exact = exact;
  }

  /** The named schemas. Each is an object, which becomes a class. */
  components(): Properties {
    const entries = Object.entries(this.#exact).flatMap(([name, exact]): [string, Schema][] => {
      const schema = this.convert(exact);
      if (schema.type === 'array') return [[itemName(name), schema.items as Schema]];
      return schema.type === 'object' ? [[className(name, schema), schema]] : [];
    });
    return Object.fromEntries(entries);
  }

  convert(schema: Schema): Schema {
    const plain = this.#withoutDescription(schema);
    const description = [schema.description, plain.description].filter(Boolean).join(' ');
    return description === '' || plain.$ref !== undefined ? plain : { ...plain, description };
  }

  /** Merges objects into one that requires the fields that `every` or `some` of them require. */
  merge(schemas: readonly Schema[], requiredBy: 'every' | 'some'): Schema {
    const parts = schemas.map((part) => (part.$ref === undefined ? part : this.#exact[nameIn(part)]!));
    const properties: Properties = Object.assign({}, ...parts.toReversed().map((part) => part.properties));
    const required = Object.keys(properties).filter((name) =>
      parts[requiredBy]((part) => (part.required as string[]).includes(name)),
    );
    return this.#object({ properties, required });
  }

  #withoutDescription(schema: Schema): Schema {
    if (schema.$ref !== undefined) return this.#reference(nameIn(schema));
    if (schema.enum !== undefined) return plainEnum(schema.enum as unknown[]);
    // A union beside a type only constrains that type.
    if (schema.type !== undefined) return this.#typed(schema);
    if (schema.allOf !== undefined) return this.merge(schema.allOf as Schema[], 'some');
    const choices = (schema.oneOf ?? schema.anyOf) as Schema[] | undefined;
    return choices === undefined ? ANY : this.#union(choices);
  }

  #reference(name: string): Schema {
    const schema = this.convert(this.#exact[name]!);
    if (schema.type === 'array') return { ...schema, items: ref(itemName(name)) };
    return schema.type === 'object' ? ref(className(name, schema)) : schema;
  }

  #typed(schema: Schema): Schema {
    const types = [schema.type].flat();
    const type = types.find((one) => one !== 'null');
    const nullable = types.includes('null') || undefined;
    if (type === 'object') return { ...this.#object(schema), nullable };
    if (type === 'array') return { type, nullable, items: this.convert((schema.items ?? {}) as Schema) };
    return { type, nullable, format: type === 'number' ? 'double' : schema.format };
  }

  #object({ properties, required = [], additionalProperties }: Schema): Schema {
    if (properties === undefined) {
      return { type: 'object', additionalProperties: this.convert((additionalProperties ?? {}) as Schema) };
    }
    const isRequest = additionalProperties === false;
    const fields = Object.entries(properties as Properties).map(([name, exact]) => {
      const field = this.convert(exact);
      // A Java client sends an empty list for an unset one, unless the list is nullable.
      const isOptionalList = field.type === 'array' && !(required as string[]).includes(name);
      return [name, isRequest && isOptionalList ? { ...field, nullable: true } : field];
    });
    return {
      type: 'object',
      properties: Object.fromEntries(fields),
      required: (required as string[]).length > 0 ? required : undefined,
      // Without an explicit `true`, a Java client rejects a response to which a later release adds a field.
      additionalProperties: !isRequest,
    };
  }

  #union(all: readonly Schema[]): Schema {
    const choices = all.filter(({ type }) => type !== 'null');
    const [first, second] = choices as [Schema, Schema?];
    if (second === undefined) return { ...this.convert(first), nullable: true };
    const isOneOrMany = JSON.stringify(second.items) === JSON.stringify(first);
    if (isOneOrMany) return this.convert(second);
    if (choices.every(({ properties }) => properties !== undefined)) return this.merge(choices, 'every');
    const isMapOrPairs = typeof first.additionalProperties === 'object' && second.type === 'array';
    return isMapOrPairs ? { type: 'object', additionalProperties: { type: 'string' } } : ANY;
  }
}

/** Generators turn the numbers and the null of an enum into strings, so such an enum becomes a plain type. */
function plainEnum(values: readonly unknown[]): Schema {
  if (values.every((value) => typeof value === 'string')) return { type: 'string', enum: values };
  const present = values.filter((value) => value !== null);
  return {
    type: typeof present[0] === 'number' ? 'integer' : typeof present[0],
    nullable: values.includes(null) || undefined,
    description: `One of ${present.join(', ')}.`,
  };
}

function nameIn({ $ref }: Schema): string {
  return String($ref).split('/').at(-1)!;
}

/** The items of the list `Settlements` are called `Settlement`. */
function itemName(listName: string): string {
  return listName.replace(/s$/, '');
}

/** A class that is named like one of its own fields does not compile in some languages. */
function className(name: string, { properties = {} }: Schema): string {
  const collides = Object.keys(properties as Properties).some(
    (key) => key.toLowerCase() === name.toLowerCase(),
  );
  return collides ? `${name}Response` : name;
}
