package sidelog

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
)

// The first pair keeps an escaped backslash from being read as the start of another escape.
var separatorEscapes = strings.NewReplacer(`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029")

// marshalJSON is json.Marshal without the escapes for HTML, which can make a value six times as large.
func marshalJSON(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	data := bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
	if bytes.Contains(data, []byte(`\u202`)) {
		data = []byte(separatorEscapes.Replace(string(data)))
	}
	return data, nil
}

// findEmptied returns the type of a part of value that has content but is encoded as {}, such as an error from
// errors.New, or nil. data is the encoded value.
func findEmptied(value any, data []byte) reflect.Type {
	if !bytes.Contains(data, []byte("{}")) {
		return nil
	}
	return emptiedIn(reflect.ValueOf(value), map[reference]bool{})
}

func emptiedIn(value reflect.Value, visited map[reference]bool) (emptied reflect.Type) {
	if !value.IsValid() || value.IsZero() || encodesItself(value.Type()) {
		return nil
	}
	switch value.Kind() {
	case reflect.Pointer:
		if self := (reference{value.Pointer(), value.Type()}); !visited[self] {
			visited[self] = true
			return emptiedIn(value.Elem(), visited)
		}
	case reflect.Interface:
		return emptiedIn(value.Elem(), visited)
	case reflect.Slice, reflect.Array:
		for i := 0; i < value.Len() && emptied == nil; i++ {
			emptied = emptiedIn(value.Index(i), visited)
		}
	case reflect.Map:
		for entry := value.MapRange(); emptied == nil && entry.Next(); {
			emptied = emptiedIn(entry.Value(), visited)
		}
	case reflect.Struct:
		return emptiedInStruct(value, visited)
	}
	return emptied
}

func emptiedInStruct(value reflect.Value, visited map[reference]bool) reflect.Type {
	hasExported := false
	for _, field := range reflect.VisibleFields(value.Type()) {
		hasExported = hasExported || field.IsExported()
		if !field.IsExported() || field.Anonymous || value.Type().Field(field.Index[0]).Tag.Get("json") == "-" ||
			field.Tag.Get("json") == "-" {
			continue
		}
		// The error means that an embedded pointer is nil.
		if part, err := value.FieldByIndexErr(field.Index); err == nil {
			if emptied := emptiedIn(part, visited); emptied != nil {
				return emptied
			}
		}
	}
	if hasExported {
		return nil
	}
	return value.Type()
}

func encodesItself(kind reflect.Type) bool {
	pointer := reflect.PointerTo(kind)
	// An import of json/v2's MarshalerTo would break the builds that set GOEXPERIMENT=nojsonv2.
	_, isMarshalerTo := pointer.MethodByName("MarshalJSONTo")
	return isMarshalerTo || pointer.Implements(reflect.TypeFor[json.Marshaler]()) ||
		pointer.Implements(reflect.TypeFor[encoding.TextAppender]()) ||
		pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// unmarshalJSON is json.Unmarshal, except that an interface receives a json.Number if a float64 would change the
// digits of an integer.
func unmarshalJSON(data []byte, into any) error {
	if !hasLongNumber(data) || !json.Valid(data) {
		return json.Unmarshal(data, into)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err := decoder.Decode(into)
	restoreFloats(reflect.ValueOf(into), map[reference]bool{})
	return err
}

func hasLongNumber(data []byte) bool {
	const exactDigitsMax = 15
	digits := 0
	for _, b := range data {
		if b < '0' || b > '9' {
			digits = 0
		} else if digits++; digits > exactDigitsMax {
			return true
		}
	}
	return false
}

// A reference identifies a pointer, map or slice. The caller's value may contain cycles.
type reference struct {
	address uintptr
	target  reflect.Type
}

// restoreFloats replaces each json.Number in an interface with a float64, unless that would change an integer.
func restoreFloats(value reflect.Value, visited map[reference]bool) {
	kind := value.Kind()
	if kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice {
		self := reference{value.Pointer(), value.Type()}
		if visited[self] {
			return
		}
		visited[self] = true
	}
	switch kind {
	case reflect.Pointer, reflect.Interface:
		if float, ok := floatIn(value); ok {
			value.Set(reflect.ValueOf(float))
		} else {
			restoreFloats(value.Elem(), visited)
		}
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			restoreFloats(value.Index(i), visited)
		}
	case reflect.Struct:
		for field, part := range value.Fields() {
			if (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" {
				restoreFloats(part, visited)
			}
		}
	case reflect.Map:
		for entry := value.MapRange(); value.CanInterface() && entry.Next(); {
			element := reflect.New(value.Type().Elem()).Elem()
			element.Set(entry.Value())
			restoreFloats(element, visited)
			value.SetMapIndex(entry.Key(), element)
		}
	}
}

func floatIn(value reflect.Value) (float64, bool) {
	if !value.CanSet() || value.Type().NumMethod() > 0 {
		return 0, false
	}
	number, ok := value.Interface().(json.Number)
	if !ok {
		return 0, false
	}
	float, err := number.Float64()
	isInteger := !strings.ContainsAny(string(number), ".eE")
	return float, err == nil && (!isInteger || strconv.FormatFloat(float, 'f', -1, 64) == string(number))
}
