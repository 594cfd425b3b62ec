// An application can load both the ES module and the CommonJS build, and each has its own copy of every class.

type Class = abstract new (...args: never[]) => object;

/** Makes `instanceof` accept the instances of every copy. The keys are the names under which classes are exported. */
export function recognizeAcrossBuilds(classes: Readonly<Record<string, Class>>): void {
  for (const [name, type] of Object.entries(classes)) {
    const brand = Symbol.for(`sidelog.${name}`);
    Object.defineProperty(type.prototype, brand, { value: true });
    Object.defineProperty(type, Symbol.hasInstance, {
      configurable: true,
      value(this: Class, value: unknown): boolean {
        // A subclass inherits this method, but must not accept the other instances of its base class.
        if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
        return typeof value === 'object' && value !== null && brand in value;
      },
    });
  }
}
