// Package replies decodes the replies of scripts.
package replies

// Unpack stores the elements of an array reply in targets, which are of type *int64, *string or *[]any. It
// reports whether the reply has that shape.
func Unpack(value any, targets ...any) bool {
	array, ok := value.([]any)
	if !ok || len(array) != len(targets) {
		return false
	}
	for i := 0; ok && i < len(targets); i++ {
		switch target := targets[i].(type) {
		case *int64:
			*target, ok = array[i].(int64)
		case *string:
			*target, ok = array[i].(string)
		case *[]any:
			*target, ok = array[i].([]any)
		}
	}
	return ok
}
