# A Maven repository from which test/apps/spring-boot.test.ts builds its app offline. Only a real build downloads every
# plugin and library, so this function builds a copy of the app.
fetch_spring_boot() {
  local folder=$cache/spring-boot app=examples/apps/spring-boot poms
  poms=$(cat "$app"/pom.xml "$app"/*/pom.xml)
  [[ $(cat "$folder/fetched" 2> /dev/null) == "$poms" ]] && return
  rm -rf "$folder/app" && mkdir -p "$folder" && cp -r "$app" "$folder/app" &&
    timeout 600 mvn -B -q -f "$folder/app/pom.xml" -Dmaven.repo.local="$folder/repository" package &&
    rm -rf "$folder/app" && echo "$poms" > "$folder/fetched"
}
